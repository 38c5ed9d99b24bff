/* A running node finds its keys and tags in its data folder, and a core in the snapshot that it has handed out. */
#include <errno.h>

#include "check.h"

enum { PATIENCE = 120 * 1000 };
static const uint64_t SECOND = 1000000000, WALL_MS = 1800000000000;

static void restart_a_node(const char *dir) {
    bruit_config config = {.size = sizeof config, .name = "a", .bind = "127.0.0.1:0", .profile = "local"};
    bruit_storage storage;
    char data[BRUIT_DATA_SIZE];
    bruit_node *node = bruit_start(&config);
    CHECK(node != NULL && bruit_wait_ready(node, PATIENCE) == BRUIT_OK && bruit_set(node, "k", "v", 1) == BRUIT_OK);
    FAILS(bruit_stored(node, &storage), BRUIT_REFUSED, "no config.data_dir");
    FAILS(bruit_wait_stored(node, 1, 50), BRUIT_TIMEOUT, "0 of 1 members have the writes on disk; 1 with no data folder");
    FAILS(bruit_wait_stored(node, 100, 0), BRUIT_INVALID, "it can be 0 to 1");
    bruit_free(node);

    config.data_dir = dir;
    node = bruit_start(&config);
    CHECK(node != NULL && bruit_wait_joined(node, PATIENCE) == BRUIT_OK);
    CHECK(bruit_write(node, "hits", BRUIT_OP_ADD, BRUIT_RULE_KEEP, "5", 1) == BRUIT_OK);
    CHECK(bruit_wait_stored(node, 1, PATIENCE) == BRUIT_OK && bruit_stored(node, &storage) == BRUIT_OK);
    CHECK(storage.stored_at_ms > 0 && storage.snapshots > 0 && storage.bytes > 0 && !storage.is_failing);
    CHECK(bruit_start(&config) == NULL && strstr(bruit_error(), dir));
    /* The end of a node stores what has changed last. */
    CHECK(bruit_set_tags(node, "role=db") == BRUIT_OK && bruit_set(node, "last", "word", 4) == BRUIT_OK);
    CHECK(bruit_leave(node, PATIENCE) == BRUIT_OK);
    bruit_free(node);

    node = bruit_start(&config);
    CHECK(node != NULL && bruit_wait_ready(node, PATIENCE) == BRUIT_OK);
    CHECK(bruit_get(node, "hits", data, sizeof data, NULL) == BRUIT_OK && strcmp(data, "5") == 0);
    CHECK(bruit_get(node, "last", data, sizeof data, NULL) == BRUIT_OK && strcmp(data, "word") == 0);
    CHECK(bruit_tag(node, bruit_id("a"), "role", data, sizeof data, NULL) == BRUIT_OK && strcmp(data, "db") == 0);
    bruit_free(node);
}

static uint8_t snapshot[8 * BRUIT_PART_SIZE];

/* Takes the snapshot that is due, and returns its length. */
static size_t take(bruit_core *core, uint64_t now) {
    static bruit_part part;
    size_t len = 0;
    do {
        CHECK(bruit_core_snapshot(core, now, WALL_MS, &part) == BRUIT_OK && part.is_first == (len == 0));
        CHECK(len + part.len <= sizeof snapshot);
        memcpy(snapshot + len, part.data, part.len);
        len += part.len;
    } while (!part.is_last);
    return len;
}

static void restore_a_core(void) {
    bruit_config config = {.size = sizeof config, .name = "a", .advertise = "127.0.0.1:4000", .unsealed = 1};
    static char data[BRUIT_DATA_SIZE];
    uint64_t now = SECOND;
    bruit_core *core = bruit_core_restore(&config, 1, 2, now, WALL_MS, NULL, 0);
    CHECK(core != NULL);
    FAILS(bruit_core_write(core, now, WALL_MS, "early", BRUIT_OP_SET, BRUIT_RULE_KEEP, "", 0), BRUIT_REFUSED, "not ready");
    CHECK(bruit_core_tick(core, now += 2 * SECOND) == BRUIT_OK);
    for (int i = 0; i < 40; i++) {
        char key[16];
        snprintf(key, sizeof key, "long-%d", i);
        CHECK(bruit_core_write(core, now, WALL_MS, key, BRUIT_OP_SET, BRUIT_RULE_KEEP, data, 1000) == BRUIT_OK);
    }
    CHECK(bruit_core_snapshot_due(core) != UINT64_MAX);
    FAILS(bruit_core_snapshot(core, now, WALL_MS, NULL), BRUIT_INVALID, "the part is missing");
    CHECK(take(core, now += 60 * SECOND) > 2 * BRUIT_PART_SIZE && bruit_core_snapshot_done(core, now, ENOSPC) == BRUIT_OK);
    CHECK(take(core, now += 600 * SECOND) > 0 && bruit_core_snapshot_done(core, now, 0) == BRUIT_OK);
    CHECK(bruit_core_snapshot_due(core) == UINT64_MAX);
    CHECK(bruit_core_write(core, now, WALL_MS, "hits", BRUIT_OP_ADD, BRUIT_RULE_KEEP, "5", 1) == BRUIT_OK);
    CHECK(bruit_core_last_snapshot(core) == BRUIT_OK);
    size_t len = take(core, now);
    bruit_core_free(core);

    core = bruit_core_restore(&config, 3, 4, 0, WALL_MS, snapshot, len);
    CHECK(core != NULL);
    FAILS(bruit_core_get(core, "hits", data, sizeof data, NULL), BRUIT_REFUSED, "not ready");
    CHECK(bruit_core_tick(core, 2 * SECOND) == BRUIT_OK);
    CHECK(bruit_core_get(core, "hits", data, sizeof data, NULL) == BRUIT_OK && strcmp(data, "5") == 0);
    bruit_core_free(core);
    CHECK(bruit_core_restore(&config, 5, 6, 0, WALL_MS, snapshot, len - 1) == NULL);
    config.name = "b";
    CHECK(bruit_core_restore(&config, 7, 8, 0, WALL_MS, snapshot, len) == NULL && strstr(bruit_error(), "name"));
    config.data_dir = "folder";
    CHECK(bruit_core_new(&config, 9, 10, 0) == NULL && strstr(bruit_error(), "a core opens no files"));
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    restart_a_node(argv[1]);
    restore_a_core();
    return 0;
}
