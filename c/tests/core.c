/* Three nodes without sockets exchange datagrams in virtual time: they join, publish and write, and one dies. */
#include <arpa/inet.h>

#include "check.h"

enum { NODES = 3, PORT = 4000 };
static const uint64_t SECOND = 1000000000;

static bruit_core *cores[NODES];
static int heard[NODES], failed[NODES], joined[NODES], released[NODES], changed[NODES], missed[NODES], asleep;
static uint64_t now = 1;

static struct sockaddr_in address(int node) {
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons((uint16_t)(PORT + node))};
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    return at;
}

static void read_events(int node) {
    bruit_event event;
    char data[BRUIT_DATA_SIZE];
    while (!(asleep && node == 1) && bruit_core_event(cores[node], &event, data, sizeof data) == BRUIT_OK) {
        missed[node] += event.kind == BRUIT_MISSED;
        joined[node] += event.kind == BRUIT_JOINED;
        failed[node] += event.kind == BRUIT_FAILED && strcmp(event.name, "node-2") == 0 &&
                        strcmp(data, "node-2 at 127.0.0.1:4002 has failed") == 0;
        released[node] += event.kind == BRUIT_RELEASED && event.id == bruit_id("node-2");
        changed[node] += event.kind == BRUIT_KEY_CHANGED && strcmp(data, "hits") == 0;
        heard[node] += event.kind == BRUIT_RUMOR && event.topic == bruit_topic("prices") && strcmp(data, "42") == 0 &&
                       event.len == 2 && event.id == bruit_id("node-0");
    }
}

/* Delivers the datagrams of all nodes until none is left. */
static void exchange(void) {
    bruit_datagram out;
    for (int busy = 1; busy;) {
        busy = 0;
        for (int node = 0; node < NODES; node++) {
            struct sockaddr_in from = address(node);
            while (cores[node] != NULL && bruit_core_transmit(cores[node], now, &out) == BRUIT_OK) {
                int to = ntohs(((struct sockaddr_in *)&out.to)->sin_port) - PORT;
                CHECK(to >= 0 && to < NODES && out.to_len == sizeof from && out.len <= sizeof out.data);
                busy = 1;
                if (cores[to] != NULL)
                    CHECK(bruit_core_receive(cores[to], now, (struct sockaddr *)&from, sizeof from, out.data, out.len) == 0);
            }
        }
    }
}

/* Runs the nodes for some time. */
static void run(uint64_t span) {
    for (uint64_t end = now + span; now < end;) {
        uint64_t next = end;
        exchange();
        for (int node = 0; node < NODES; node++) {
            if (cores[node] == NULL)
                continue;
            read_events(node);
            uint64_t due = bruit_core_deadline(cores[node]);
            next = due < next ? due : next;
        }
        now = next > now ? next : now;
        for (int node = 0; node < NODES; node++)
            CHECK(cores[node] == NULL || bruit_core_tick(cores[node], now) == BRUIT_OK);
    }
}

/* Wrong arguments give a status and a message. */
static void refuse_wrong_arguments(void) {
    bruit_config config = {.size = sizeof config, .name = "x"};
    struct sockaddr_in from = address(0);
    struct sockaddr_storage other = {.ss_family = AF_UNIX};
    CHECK(bruit_core_new(&config, 1, 2, 3) == NULL && strstr(bruit_error(), "config.advertise is missing"));
    config.advertise = "127.0.0.1:4100";
    CHECK(bruit_core_new(&config, 1, 2, 3) == NULL && strstr(bruit_error(), "set config.default_key = 1"));
    config.default_key = 1;
    config.seeds = "192.0.2.1:4100";
    CHECK(bruit_core_new(&config, 1, 2, 3) == NULL && strstr(bruit_error(), "scp 192.0.2.1:.config/bruit/cluster.key"));
    CHECK(strstr(bruit_error(), "config.key_file"));
    config.unsealed = 1;
    CHECK(bruit_core_new(&config, 1, 2, 3) == NULL && strstr(bruit_error(), "config.unsealed and a key are both set"));
    CHECK(bruit_core_new(NULL, 1, 2, 3) == NULL && strstr(bruit_error(), "null"));
    CHECK(bruit_core_set_secret(NULL, 1, 2) == BRUIT_INVALID && strstr(bruit_error(), "null"));
    CHECK(bruit_core_deadline(NULL) == UINT64_MAX && bruit_core_members(NULL, NULL, 0) == 0);
    FAILS(bruit_core_tick(NULL, now), BRUIT_INVALID, "the core is missing");
    FAILS(bruit_core_tick(cores[0], UINT64_MAX), BRUIT_INVALID, "is too late");
    CHECK(bruit_core_tick(cores[0], 0) == BRUIT_OK); /* as if no time had passed */
    FAILS(bruit_core_transmit(cores[0], now, NULL), BRUIT_INVALID, "the datagram is missing");
    FAILS(bruit_core_event(cores[0], NULL, NULL, 0), BRUIT_INVALID, "the event is missing");
    FAILS(bruit_core_receive(cores[0], now, NULL, 0, "x", 1), BRUIT_INVALID, "the address is missing");
    FAILS(bruit_core_receive(cores[0], now, (struct sockaddr *)&from, 4000, "x", 1), BRUIT_INVALID, "4000 bytes");
    FAILS(bruit_core_receive(cores[0], now, (struct sockaddr *)&other, sizeof other, "x", 1), BRUIT_INVALID, "IPv6");
    FAILS(bruit_core_receive(cores[0], now, (struct sockaddr *)&from, sizeof from, NULL, 1), BRUIT_INVALID, "null");
    FAILS(bruit_core_publish(cores[0], now, "prices", 7, "42", 2), BRUIT_INVALID, "7 is no bruit_urgency");
    FAILS(bruit_core_publish(cores[0], now, NULL, 0, "42", 2), BRUIT_INVALID, "the topic is missing");
    CHECK(bruit_core_receive(cores[0], now, (struct sockaddr *)&from, sizeof from, "no bruit", 8) == BRUIT_OK);
    bruit_core_free(NULL);
}

static bruit_status write(int node, const char *key, bruit_op op, bruit_rule rule, const char *data) {
    return bruit_core_write(cores[node], now, 0, key, op, rule, data, strlen(data));
}

/* Members write shared keys at the same time, and each key has the value that its rule says. */
static void merge_writes(void) {
    char data[BRUIT_DATA_SIZE];
    size_t len;
    CHECK(bruit_core_watch(cores[0], now, "hi") == BRUIT_OK);
    for (int node = 0; node < 2; node++) {
        CHECK(write(node, "hits", BRUIT_OP_ADD, BRUIT_RULE_KEEP, node == 0 ? "5" : "-2") == BRUIT_OK);
        CHECK(write(node, "peak", BRUIT_OP_SET, BRUIT_RULE_MAX, node == 0 ? "5" : "7") == BRUIT_OK);
        CHECK(write(node, "name", BRUIT_OP_SET, BRUIT_RULE_CONFLICT, node == 0 ? "x" : "y") == BRUIT_OK);
        CHECK(write(node, "tried", BRUIT_OP_INSERT, BRUIT_RULE_SET, "all") == BRUIT_OK);
    }
    CHECK(write(1, "tried", BRUIT_OP_INSERT, BRUIT_RULE_KEEP, "b") == BRUIT_OK);
    run(10 * SECOND);
    CHECK(bruit_core_get(cores[2], "hits", data, sizeof data, &len) == BRUIT_OK && len == 1 && strcmp(data, "3") == 0);
    CHECK(changed[0] > 0 && changed[1] == 0);
    CHECK(bruit_core_get(cores[2], "peak", data, sizeof data, NULL) == BRUIT_OK && strcmp(data, "7") == 0);
    FAILS(bruit_core_get(cores[2], "name", data, sizeof data, NULL), BRUIT_CONFLICT, "several values");
    CHECK(strcmp(data, "y") == 0);
    FAILS(bruit_core_get(cores[2], "peak", data, 1, NULL), BRUIT_TOO_SMALL, "2 bytes, not 1");
    FAILS(write(0, "bruit.color", BRUIT_OP_SET, BRUIT_RULE_KEEP, "red"), BRUIT_INVALID, "reserved");
    CHECK(bruit_core_get(cores[2], "tried", data, sizeof data, &len) == BRUIT_OK && len == 6);
    CHECK(memcmp(data, "\3all\1b", 6) == 0 || memcmp(data, "\1b\3all", 6) == 0);

    CHECK(write(1, "tried", BRUIT_OP_REMOVE, BRUIT_RULE_KEEP, "all") == BRUIT_OK);
    CHECK(bruit_core_get(cores[1], "tried", data, sizeof data, &len) == BRUIT_OK && len == 2);
    CHECK(write(1, "name", BRUIT_OP_UNSET, BRUIT_RULE_KEEP, "") == BRUIT_OK);
    FAILS(bruit_core_get(cores[1], "name", data, sizeof data, NULL), BRUIT_NOT_FOUND, "\"name\" has no value");
    FAILS(write(1, "hits", BRUIT_OP_ADD, BRUIT_RULE_KEEP, "much"), BRUIT_INVALID, "the amount is no whole number");
    FAILS(write(1, "hits", 5, BRUIT_RULE_KEEP, ""), BRUIT_INVALID, "5 is no bruit_op");
    FAILS(write(1, "hits", BRUIT_OP_SET, 7, ""), BRUIT_INVALID, "7 is no bruit_rule");
}

/* A set may be longer than BRUIT_DATA_SIZE. An element that two members have added is read once. */
static void read_large_set(void) {
    char element[16];
    size_t len;
    for (int nth = 0; nth < 3000; nth++) {
        snprintf(element, sizeof element, "%04d", nth / 2);
        CHECK(write(nth % 2, "large", BRUIT_OP_INSERT, BRUIT_RULE_SET, element) == BRUIT_OK);
    }
    run(10 * SECOND);
    CHECK(bruit_core_get(cores[2], "large", NULL, 0, &len) == BRUIT_OK && len == 1500 * 5);
}

/* A message that is evicted before the program reads its event is reported as missed. */
static void read_too_late(void) {
    CHECK(bruit_core_publish(cores[0], now, "prices", BRUIT_URGENT, "42", 2) == BRUIT_OK);
    asleep = 1;
    for (int nth = 0; nth < 5000; nth++) {
        static const char other[1000];
        CHECK(bruit_core_publish(cores[2], now, "other", BRUIT_URGENT, other, sizeof other) == BRUIT_OK);
        run(SECOND / 100);
    }
    asleep = 0;
    run(SECOND);
    CHECK(heard[1] == 1 && missed[1] == 1);
}

/* All nodes name the same owners, in the order that docs/spec/owners.md specifies. */
static void find_owners(void) {
    uint64_t ids[BRUIT_OWNERS_MAX];
    size_t count;
    for (int node = 0; node < NODES; node++) {
        CHECK(bruit_core_owners(cores[node], "user:42", 7, NULL, 0, ids, BRUIT_OWNERS_MAX, &count) == BRUIT_OK);
        CHECK(count == 3 && ids[0] == bruit_id("node-2") && ids[1] == bruit_id("node-1") && ids[2] == bruit_id("node-0"));
        CHECK(bruit_core_owners(cores[node], NULL, 0, "role=db", BRUIT_WITHOUT_SUSPECTS, ids, 2, &count) == BRUIT_OK);
        CHECK(count == 1 && ids[0] == bruit_id("node-0"));
    }
    CHECK(bruit_core_owners(cores[0], "k", 1, NULL, 0, NULL, 0, &count) == BRUIT_OK && count == 0);
    FAILS(bruit_core_owners(cores[0], "k", 1, NULL, 0, ids, BRUIT_OWNERS_MAX + 1, &count), BRUIT_INVALID, "the limit is 64");
    FAILS(bruit_core_owners(cores[0], "k", 1, "role", 0, ids, 1, &count), BRUIT_INVALID, "KEY=VALUE");
    FAILS(bruit_core_owners(cores[0], "k", 1, NULL, 2, ids, 1, &count), BRUIT_INVALID, "the flags are 2");
    FAILS(bruit_core_owners(cores[0], "k", 1, NULL, 0, NULL, 1, &count), BRUIT_INVALID, "the array of owners is missing");
    FAILS(bruit_core_owners(cores[0], "k", 1, NULL, 0, ids, 1, NULL), BRUIT_INVALID, "the count is missing");
}

int main(void) {
    for (int node = 0; node < NODES; node++) {
        char name[16], at[32];
        snprintf(name, sizeof name, "node-%d", node);
        snprintf(at, sizeof at, "127.0.0.1:%d", PORT + node);
        bruit_config config = {.size = sizeof config, .name = name, .advertise = at, .members = 16, .voters = NODES};
        config.key = "c0ffee0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d";
        config.tags = node == 0 ? "role=db" : NULL;
        config.seeds = node == 0 ? NULL : "127.0.0.1:4000, 127.0.0.1:4001";
        cores[node] = bruit_core_new(&config, 100 + (uint64_t)node, 200 + (uint64_t)node, now);
        CHECK(cores[node] != NULL);
        CHECK(bruit_core_subscribe(cores[node], now, node == 1 ? "prices" : NULL) == BRUIT_OK);
    }
    FAILS(bruit_core_publish(cores[1], now, "prices", BRUIT_URGENT, "42", 2), BRUIT_REFUSED, "not joined");
    run(10 * SECOND);
    CHECK(joined[0] == 1 && joined[1] == 1 && joined[2] == 1);
    refuse_wrong_arguments();

    CHECK(bruit_core_publish(cores[0], now, "prices", BRUIT_URGENT, "42", 2) == BRUIT_OK);
    run(SECOND);
    CHECK(heard[0] == 0 && heard[1] == 1 && heard[2] == 1);
    read_too_late();
    merge_writes();
    read_large_set();
    find_owners();

    char tags[64];
    CHECK(bruit_core_tag(cores[1], bruit_id("node-0"), "role", tags, sizeof tags, NULL) == BRUIT_OK);
    CHECK(strcmp(tags, "db") == 0 && bruit_core_set_tags(cores[0], now, "role=web\nzone=a=b") == BRUIT_OK);
    run(10 * SECOND);
    CHECK(bruit_core_tag(cores[1], bruit_id("node-0"), NULL, tags, sizeof tags, NULL) == BRUIT_OK);
    CHECK(strcmp(tags, "role=web\nzone=a=b") == 0);

    bruit_core_free(cores[2]);
    cores[2] = NULL;
    run(60 * SECOND);
    CHECK(failed[0] == 1 && failed[1] == 1);
    /* Two of three voters are a majority, so both may act, also for the dead member. */
    CHECK(released[0] == 1 && released[1] == 1 && bruit_core_fence(cores[0], now) > 0);
    FAILS(bruit_core_released(cores[0], now, "never-seen"), BRUIT_TIMEOUT, "may still hold");
    run(SECOND / 10);
    CHECK(bruit_core_released(cores[0], now, "never-seen") == BRUIT_OK);
    FAILS(bruit_core_released(cores[0], now, "node-1"), BRUIT_TIMEOUT, "may still hold");
    CHECK(bruit_core_set_voters(cores[0], now, 0, NULL) == BRUIT_INVALID);
    CHECK(bruit_core_set_voters(cores[0], now, 4, NULL) == BRUIT_OK && bruit_core_fence(cores[0], now) > 0);
    bruit_member members[2];
    CHECK(bruit_core_members(cores[1], members, 2) == 3);
    CHECK(strcmp(members[0].name, "node-1") == 0 && members[0].is_self && members[0].state == BRUIT_STATE_ALIVE);

    CHECK(bruit_core_leave(cores[1], now) == BRUIT_OK);
    run(20 * SECOND);
    CHECK(bruit_core_fence(cores[0], now) == 0 && bruit_core_fence(NULL, now) == 0);
    FAILS(bruit_core_leave(cores[1], now), BRUIT_REFUSED, "has left");
    bruit_core_free(cores[0]);
    bruit_core_free(cores[1]);
    return 0;
}
