/* Two running nodes in one program: messages, shared keys, a file descriptor to wait for, and wrong arguments. */
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <sys/time.h>

#include "check.h"

enum { PATIENCE = 120 * 1000 };

/* Waits for an event of this kind, and skips others. */
static bruit_event expect(const bruit_node *node, bruit_kind kind, char *data, size_t size) {
    bruit_event event;
    do
        CHECK(bruit_next(node, PATIENCE, &event, data, size) == BRUIT_OK);
    while (event.kind != kind);
    return event;
}

/* A config that cannot be used gives no node, and a message that says why. */
static void refuse_configs(void) {
    char name[80];
    memset(name, 'x', sizeof name);
    name[sizeof name - 1] = 0;
    const struct {
        bruit_config config;
        const char *why;
    } cases[] = {
        {{0}, "config.size is 0; set it to sizeof(bruit_config)"},
        {{.size = sizeof(bruit_config)}, "config.name is missing"},
        {{.size = sizeof(bruit_config), .name = ""}, "name"},
        {{.size = sizeof(bruit_config), .name = name}, "79"},
        {{.size = sizeof(bruit_config), .name = "\xff"}, "config.name is not UTF-8"},
        {{.size = sizeof(bruit_config), .name = "x", .bind = "localhost"}, "config.bind: \"localhost\" is no IP address"},
        {{.size = sizeof(bruit_config), .name = "x", .seeds = "127.0.0.1:1, b:2"}, "config.seeds: \"b:2\""},
        {{.size = sizeof(bruit_config), .name = "x", .profile = "moon"}, "\"moon\" is no profile"},
        {{.size = sizeof(bruit_config), .name = "x", .members = UINT_MAX}, "limits.members"},
        {{.size = sizeof(bruit_config), .name = "x", .reserved = 1}, "config.reserved is not 0"},
        {{.size = sizeof(bruit_config), .name = "x", .key = "12"}, "config.key: line 1: a key has 64"},
        {{.size = sizeof(bruit_config), .name = "x", .key_file = "/none"}, "the key file /none: No such file"},
        {{.size = sizeof(bruit_config), .name = "x", .key_file = "/etc/passwd"}, "others may read it"},
        {{.size = sizeof(bruit_config), .name = "x", .key_file = "/none", .key = "12"}, "both set"},
        {{.size = sizeof(bruit_config), .name = "x", .tags = "a=b\nc"}, "the tag \"c\" is not of the form KEY=VALUE"},
        {{.size = sizeof(bruit_config), .name = "x", .voters = 3, .fence_ttl_ms = 1}, "fence_ttl"},
        /* A program with an older header has no keys, whatever comes after its config. */
        {{.size = offsetof(bruit_config, key_file), .name = "x", .key = "12", .bind = "nowhere"}, "config.bind"},
    };
    CHECK(bruit_start(NULL) == NULL && strstr(bruit_error(), "the config is missing"));
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        CHECK(bruit_start(&cases[i].config) == NULL && strstr(bruit_error(), cases[i].why));

    /* A program with a newer header works as long as it does not use new settings. */
    struct {
        bruit_config config;
        const char *newer;
    } later = {{.size = sizeof later, .name = "x", .bind = "nowhere"}, "set"};
    CHECK(bruit_start(&later.config) == NULL && strstr(bruit_error(), "this version of the library does not know"));
    later.newer = NULL;
    CHECK(bruit_start(&later.config) == NULL && strstr(bruit_error(), "config.bind"));
}

static void refuse_wrong_arguments(const bruit_node *node) {
    bruit_event event;
    char large[2000] = "";
    FAILS(bruit_next(NULL, 0, &event, NULL, 0), BRUIT_INVALID, "the node is missing: the pointer is null");
    FAILS(bruit_next(node, 0, NULL, NULL, 0), BRUIT_INVALID, "the event is missing");
    FAILS(bruit_publish(node, NULL, BRUIT_URGENT, "x", 1), BRUIT_INVALID, "the topic is missing");
    FAILS(bruit_publish(node, "\xff", BRUIT_URGENT, "x", 1), BRUIT_INVALID, "the topic is not UTF-8");
    FAILS(bruit_publish(node, "t", -1, "x", 1), BRUIT_INVALID, "-1 is no bruit_urgency");
    FAILS(bruit_publish(node, "t", BRUIT_URGENT, NULL, 1), BRUIT_INVALID, "the payload is missing");
    FAILS(bruit_publish(node, "t", BRUIT_URGENT, "x", SIZE_MAX), BRUIT_INVALID, "the payload cannot have");
    FAILS(bruit_publish(node, "t", BRUIT_URGENT, large, sizeof large), BRUIT_INVALID, "2000 bytes, and the limit is 1024");
    FAILS(bruit_set(node, NULL, "x", 1), BRUIT_INVALID, "the key is missing");
    FAILS(bruit_set(node, "", "x", 1), BRUIT_INVALID, "the key has 0 bytes");
    FAILS(bruit_set(node, "k", large, sizeof large), BRUIT_INVALID, "2000 bytes");
    FAILS(bruit_get(node, "none", NULL, 0, NULL), BRUIT_NOT_FOUND, "\"none\" has no value");
    CHECK(bruit_unset(node, "none") == BRUIT_OK);
    CHECK(bruit_members(node, NULL, 5) == 0 && strstr(bruit_error(), "the array of members is missing"));
    CHECK(bruit_members(NULL, NULL, 0) == 0 && bruit_fd(NULL) == -1 && bruit_id(NULL) == 0 && bruit_topic("\xff") == 0);
    bruit_free(NULL);
}

/* Messages and keys go from one node to the other. */
static void exchange(const bruit_node *a, const bruit_node *b) {
    char data[BRUIT_DATA_SIZE], full[BRUIT_DATA_SIZE - 1];
    size_t len;
    memset(full, 'f', sizeof full);
    CHECK(bruit_subscribe(b, "prices") == BRUIT_OK && bruit_watch(b, "col") == BRUIT_OK);
    CHECK(bruit_publish(a, "prices", BRUIT_URGENT, full, sizeof full) == BRUIT_OK);
    bruit_event event = expect(b, BRUIT_RUMOR, data, sizeof data);
    CHECK(event.id == bruit_id("a") && event.topic == bruit_topic("prices") && event.len == sizeof full);
    CHECK(memcmp(data, full, sizeof full) == 0 && data[sizeof full] == 0);

    /* A buffer that is too small gets as much as fits. */
    CHECK(bruit_publish(a, "prices", BRUIT_URGENT, "12345", 5) == BRUIT_OK);
    event = expect(b, BRUIT_RUMOR, data, 4);
    CHECK(event.len == 5 && strcmp(data, "123") == 0);

    CHECK(bruit_set(a, "color", "red", 3) == BRUIT_OK);
    event = expect(b, BRUIT_KEY_CHANGED, data, sizeof data);
    CHECK(event.id == bruit_id("a") && strcmp(data, "color") == 0);
    CHECK(bruit_get(b, "color", data, sizeof data, &len) == BRUIT_OK && len == 3 && strcmp(data, "red") == 0);
    CHECK(bruit_get(b, "color", data, 2, &len) == BRUIT_OK && len == 3 && strcmp(data, "r") == 0);
    CHECK(bruit_get(b, "color", data, 0, NULL) == BRUIT_OK && strcmp(data, "r") == 0);
    CHECK(bruit_unset(b, "color") == BRUIT_OK);
    expect(b, BRUIT_KEY_REMOVED, data, sizeof data);
    CHECK(strcmp(data, "color") == 0 && bruit_get(b, "color", NULL, 0, NULL) == BRUIT_NOT_FOUND);
}

/* The nodes read each other's tags, and change their own. */
static void change_tags(const bruit_node *a, const bruit_node *b) {
    char data[BRUIT_DATA_SIZE];
    size_t len;
    CHECK(bruit_tag(b, bruit_id("a"), "role", data, sizeof data, &len) == BRUIT_OK && strcmp(data, "db") == 0 && len == 2);
    FAILS(bruit_tag(b, bruit_id("a"), "rack", data, sizeof data, &len), BRUIT_NOT_FOUND, "a has no tag \"rack\"");
    FAILS(bruit_tag(b, 1, NULL, data, sizeof data, &len), BRUIT_NOT_FOUND, "no member has the id 1");
    CHECK(bruit_set_tags(a, "rack=7\nrole=web") == BRUIT_OK);
    CHECK(bruit_tag(a, bruit_id("a"), NULL, data, sizeof data, NULL) == BRUIT_OK && strcmp(data, "rack=7\nrole=web") == 0);
    FAILS(bruit_set_tags(a, "role"), BRUIT_INVALID, "not of the form KEY=VALUE");
    CHECK(bruit_write(a, "hits", BRUIT_OP_ADD, BRUIT_RULE_KEEP, "3", 1) == BRUIT_OK);
    CHECK(bruit_get(a, "hits", data, sizeof data, NULL) == BRUIT_OK && strcmp(data, "3") == 0);
    CHECK(bruit_write(a, "tried", BRUIT_OP_INSERT, BRUIT_RULE_SET, "all", 3) == BRUIT_OK);
    CHECK(bruit_get(a, "tried", data, sizeof data, &len) == BRUIT_OK && len == 4 && memcmp(data, "\3all", 4) == 0);
    CHECK(bruit_set(a, "limit", "250000", 6) == BRUIT_OK);
    FAILS(bruit_get(a, "limit", data, 4, NULL), BRUIT_TOO_SMALL, "7 bytes, not 4");
    CHECK(data[0] == 0 && bruit_get(a, "limit", NULL, 0, NULL) == BRUIT_OK);
    CHECK(bruit_get(a, "limit", data, 4, &len) == BRUIT_OK && len == 6);
    FAILS(bruit_released(a, "b"), BRUIT_TIMEOUT, "may still hold");
    CHECK(bruit_fence(a) == 0 && bruit_set_voters(a, 3, NULL) == BRUIT_INVALID);
}

/* The owners of a key, among all members and among those with a tag. */
static void find_owners(const bruit_node *a) {
    uint64_t ids[3];
    size_t count;
    CHECK(bruit_owners(a, "user:42", 7, NULL, 0, ids, 3, &count) == BRUIT_OK);
    CHECK(count == 2 && ids[0] == bruit_id("b") && ids[1] == bruit_id("a"));
    CHECK(bruit_owners(a, "user:42", 7, "role=web", BRUIT_WITHOUT_SUSPECTS, ids, 3, &count) == BRUIT_OK);
    CHECK(count == 1 && ids[0] == bruit_id("a"));
    FAILS(bruit_owners(a, NULL, 1, NULL, 0, ids, 3, &count), BRUIT_INVALID, "the key is missing");
}

static void on_alarm(int signal) { (void)signal; }

int main(void) {
    bruit_event event;
    CHECK(strchr(bruit_version(), '.') != NULL);
    refuse_configs();

    bruit_config config = {.size = sizeof config, .name = "a", .bind = "127.0.0.1:0", .profile = "local", .tags = "role=db"};
    config.key = "c0ffee0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d";
    bruit_node *a = bruit_start(&config);
    CHECK(a != NULL && bruit_wait_joined(a, PATIENCE) == BRUIT_OK);
    bruit_member members[2];
    CHECK(bruit_members(a, members, 2) == 1 && members[0].is_self && strcmp(members[0].name, "a") == 0);

    /* The second node gets the port that the system has chosen for the first one. */
    config.name = "b";
    config.seeds = members[0].address;
    bruit_node *b = bruit_start(&config);
    CHECK(b != NULL && bruit_wait_joined(b, PATIENCE) == BRUIT_OK);
    CHECK(bruit_wait_ready(b, PATIENCE) == BRUIT_OK && bruit_set_cluster(b, "default", "next") == BRUIT_OK);
    FAILS(bruit_set_cluster(b, NULL, NULL), BRUIT_INVALID, "the label");
    event = expect(a, BRUIT_UP, NULL, 0);
    CHECK(strcmp(event.name, "b") == 0 && event.id == bruit_id("b"));
    CHECK(bruit_members(b, members, 1) == 2 && bruit_members(b, members, 2) == 2);

    refuse_wrong_arguments(a);
    exchange(a, b);
    change_tags(a, b);
    find_owners(a);

    /* A signal handler ends the wait, so that a program can stop. */
    while (bruit_next(a, 0, &event, NULL, 0) == BRUIT_OK)
        continue;
    struct sigaction action = {.sa_handler = on_alarm, .sa_flags = SA_RESTART};
    sigaction(SIGALRM, &action, NULL);
    /* It comes again and again, since the first one may come before the wait. */
    struct itimerval often = {{0, 10000}, {0, 10000}}, never = {{0, 0}, {0, 0}};
    setitimer(ITIMER_REAL, &often, NULL);
    bruit_status status;
    while ((status = bruit_next(a, PATIENCE, &event, NULL, 0)) == BRUIT_OK)
        continue;
    CHECK(status == BRUIT_INTERRUPTED);
    setitimer(ITIMER_REAL, &never, NULL);

    /* The descriptor is readable when the other node has left. */
    struct pollfd readable = {.fd = bruit_fd(a), .events = POLLIN};
    FAILS(bruit_next(a, 0, &event, NULL, 0), BRUIT_TIMEOUT, "nothing has come in time");
    CHECK(bruit_leave(b, PATIENCE) == BRUIT_OK);
    CHECK(poll(&readable, 1, PATIENCE) == 1);
    expect(a, BRUIT_LEFT, NULL, 0);
    while ((status = bruit_next(b, 0, &event, NULL, 0)) == BRUIT_OK)
        continue;
    CHECK(status == BRUIT_ENDED);
    FAILS(bruit_publish(b, "t", BRUIT_URGENT, "x", 1), BRUIT_ENDED, "");
    FAILS(bruit_set(b, "k", "x", 1), BRUIT_ENDED, "");
    FAILS(bruit_wait_joined(b, 0), BRUIT_ENDED, "");
    bruit_free(b);
    bruit_free(a);
    return 0;
}
