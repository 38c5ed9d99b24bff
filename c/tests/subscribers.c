/* Subscribers: their topics, order, own messages, descriptors and end. */
#include <poll.h>

#include "check.h"

enum { PATIENCE = 120 * 1000, MANY = 20000 };

static int is_readable(const bruit_subscriber *subscriber, int timeout_ms) {
    return poll(&(struct pollfd){.fd = bruit_subscriber_fd(subscriber), .events = POLLIN}, 1, timeout_ms) == 1;
}

static void publish(const bruit_node *node, const char *topic, const void *data, size_t len) {
    bruit_status status = BRUIT_BUSY;
    for (int tries = 0; tries < PATIENCE && (status = bruit_publish(node, topic, BRUIT_URGENT, data, len)) == BRUIT_BUSY; tries++)
        poll(NULL, 0, 1);
    CHECK(status == BRUIT_OK);
}

int main(void) {
    bruit_config config = {.size = sizeof config, .name = "a", .bind = "127.0.0.1:0"};
    bruit_node *a = bruit_start(&config);
    bruit_member self;
    CHECK(a != NULL && bruit_wait_joined(a, PATIENCE) == BRUIT_OK && bruit_members(a, &self, 1) == 1);
    config.name = "b", config.seeds = self.address;
    bruit_node *b = bruit_start(&config);
    CHECK(b != NULL && bruit_wait_joined(b, PATIENCE) == BRUIT_OK);
    bruit_event event;
    while (bruit_members(a, NULL, 0) < 2)
        CHECK(bruit_next(a, PATIENCE, &event, NULL, 0) == BRUIT_OK);

    const char *topics[] = {"rare", "unused", NULL};
    bruit_subscriber *all, *rare, *own;
    bruit_message message;
    FAILS(bruit_subscriber_new(b, topics, 3, 0, &all), BRUIT_INVALID, "a topic is missing");
    FAILS(bruit_subscriber_new(b, NULL, 2, 0, &all), BRUIT_INVALID, "array of topics");
    FAILS(bruit_subscriber_new(b, NULL, 0, 4, &all), BRUIT_INVALID, "BRUIT_IN_ORDER");
    FAILS(bruit_subscriber_new(b, NULL, 0, 0, NULL), BRUIT_INVALID, "null");
    FAILS(bruit_subscriber_next(all, 0, &message), BRUIT_INVALID, "the subscriber");
    CHECK(bruit_subscriber_fd(NULL) == -1);
    CHECK(bruit_subscriber_new(b, NULL, 0, BRUIT_IN_ORDER, &all) == BRUIT_OK);
    CHECK(bruit_subscriber_new(b, topics, 2, 0, &rare) == BRUIT_OK);
    CHECK(bruit_subscriber_new(a, topics, 1, BRUIT_WITH_OWN, &own) == BRUIT_OK);
    FAILS(bruit_subscriber_next(rare, 0, NULL), BRUIT_INVALID, "the message");
    FAILS(bruit_subscriber_next(rare, 1, &message), BRUIT_TIMEOUT, "in time");
    CHECK(!is_readable(rare, 0));

    for (int nth = 1; nth <= MANY; nth++)
        publish(a, "many", &nth, sizeof nth);
    publish(a, "rare", "up", 2);
    for (int nth = 1; nth <= MANY; nth++) {
        CHECK(bruit_subscriber_next(all, PATIENCE, &message) == BRUIT_OK && message.kind == BRUIT_RUMOR);
        CHECK(message.number == (uint64_t)nth && message.len == sizeof nth && memcmp(message.data, &nth, sizeof nth) == 0);
    }
    bruit_subscriber *each[] = {all, rare, own};
    for (int nth = 0; nth < 3; nth++) {
        CHECK(each[nth] != rare || is_readable(rare, PATIENCE));
        CHECK(bruit_subscriber_next(each[nth], PATIENCE, &message) == BRUIT_OK && message.number == MANY + 1);
        CHECK(message.id == bruit_id("a") && message.topic == bruit_topic("rare") && message.hops == (each[nth] != own));
        CHECK(message.len == 2 && memcmp(message.data, "up", 2) == 0);
        CHECK(bruit_subscriber_next(each[nth], 0, &message) == BRUIT_TIMEOUT);
    }

    bruit_subscriber_free(all);
    bruit_free(b);
    CHECK(is_readable(rare, PATIENCE));
    FAILS(bruit_subscriber_next(rare, -1, &message), BRUIT_ENDED, "has ended");
    bruit_subscriber_free(rare);
    bruit_subscriber_free(own);
    bruit_subscriber_free(NULL);
    bruit_free(a);
    return 0;
}
