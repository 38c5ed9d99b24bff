/* Times the everyday calls of the C interface, as `../everyday.rs` does for a `Handle`. `run.py` builds and runs it. */
#define _POSIX_C_SOURCE 200809L
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <bruit.h>

#define SERIES_NS 5e8
#define PATIENCE_MS 30000

static bruit_node *node;
static unsigned nth;

static void check(bruit_status status) {
    if (status != BRUIT_OK) {
        fprintf(stderr, "calls: %s\n", bruit_error());
        exit(1);
    }
}

static void get(void) {
    char value[64];
    check(bruit_get(node, "key7", value, sizeof value, NULL));
}

static void set(void) {
    nth++;
    check(bruit_set(node, "color", &nth, sizeof nth));
}

static void add(void) { check(bruit_write(node, "hits", BRUIT_OP_ADD, BRUIT_RULE_KEEP, "1", 1)); }

static void publish(void) {
    static const char payload[100];
    bruit_status status;
    while ((status = bruit_publish(node, "t", BRUIT_URGENT, payload, sizeof payload)) == BRUIT_BUSY)
        nanosleep(&(struct timespec){.tv_nsec = 20000}, NULL);
    check(status);
}

static double now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1e9 + now.tv_nsec;
}

static void measure(const char *name, int keys, void (*call)(void)) {
    double began = now_ns(), calls = 0;
    for (; now_ns() - began < SERIES_NS; calls += 100)
        for (int i = 0; i < 100; i++)
            call();
    printf("%s: %d keys, %.0f ns\n", name, keys, (now_ns() - began) / calls);
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: calls SEED\n");
        return 2;
    }
    bruit_config config = {.size = sizeof config, .name = "c", .bind = "127.0.0.1:0", .seeds = argv[1]};
    if ((node = bruit_start(&config)) == NULL) {
        fprintf(stderr, "calls: %s\n", bruit_error());
        return 1;
    }
    check(bruit_wait_ready(node, PATIENCE_MS));
    for (int keys = 100; keys <= 2000; keys += 1900) {
        for (int i = 0; i < keys; i++) {
            char key[16];
            snprintf(key, sizeof key, "key%d", i);
            check(bruit_set(node, key, "some value", 10));
        }
        measure("get", keys, get);
        measure("set", keys, set);
        measure("add", keys, add);
        measure("publish", keys, publish);
    }
    bruit_free(node);
    return 0;
}
