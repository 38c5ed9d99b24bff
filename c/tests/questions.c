/* Questions and messages: between two running nodes, and at a core. */
#include "check.h"

enum { PATIENCE = 120 * 1000 };
static char payload[BRUIT_PAYLOAD_SIZE], data[BRUIT_PAYLOAD_SIZE];

static void wait_for_member(const bruit_node *node) {
    bruit_event event;
    while (bruit_members(node, NULL, 0) < 2)
        CHECK(bruit_next(node, PATIENCE, &event, NULL, 0) == BRUIT_OK);
}

static void with_nodes(void) {
    bruit_config config = {.size = sizeof config, .name = "a", .bind = "127.0.0.1:0"};
    bruit_node *a = bruit_start(&config);
    bruit_member self;
    CHECK(a != NULL && bruit_wait_joined(a, PATIENCE) == BRUIT_OK && bruit_members(a, &self, 1) == 1);
    config.name = "b", config.seeds = self.address, config.tags = "role=db";
    bruit_node *b = bruit_start(&config);
    bruit_questions *questions, *again;
    CHECK(b != NULL && bruit_answer(b, "echo", &questions) == BRUIT_OK && bruit_wait_joined(b, PATIENCE) == BRUIT_OK);
    FAILS(bruit_answer(b, "echo", &again), BRUIT_REFUSED, "already");
    wait_for_member(a);

    bruit_question question = {.topic = "echo", .data = payload, .len = 65536, .timeout_ms = PATIENCE};
    bruit_question_event event;
    bruit_answers *answers;
    CHECK(bruit_ask(a, &question, &answers) == BRUIT_OK);
    CHECK(bruit_next_answer(answers, PATIENCE, &event, data, sizeof data) == BRUIT_OK);
    CHECK(event.kind == BRUIT_MISSING_NO_HANDLER && strcmp(event.name, "a") == 0 && event.remaining == 1);
    FAILS(bruit_next_answer(answers, 0, &event, data, sizeof data), BRUIT_TIMEOUT, "in time");
    CHECK(bruit_next_question(questions, PATIENCE, &event, data, sizeof data) == BRUIT_OK);
    CHECK(event.kind == BRUIT_ASKED && event.topic == bruit_topic("echo") && strcmp(data, payload) == 0);
    static char too_long[65537];
    CHECK(bruit_reply(questions, event.id, too_long, sizeof too_long) != BRUIT_OK);
    CHECK(bruit_reply(questions, event.id, "yes", 3) == BRUIT_OK);
    FAILS(bruit_reply(questions, event.id, "yes", 3), BRUIT_REFUSED, "has a reply");
    CHECK(bruit_next_answer(answers, PATIENCE, &event, data, sizeof data) == BRUIT_OK);
    CHECK(event.kind == BRUIT_ANSWERED && strcmp(event.name, "b") == 0 && strcmp(data, "yes") == 0);
    CHECK(bruit_next_answer(answers, -1, &event, data, sizeof data) == BRUIT_ENDED);
    bruit_answers_free(answers);

    question = (bruit_question){.topic = "echo", .tags = "role=db", .timeout_ms = PATIENCE};
    CHECK(bruit_ask(a, &question, &answers) == BRUIT_OK);
    CHECK(bruit_next_question(questions, PATIENCE, &event, NULL, 0) == BRUIT_OK);
    CHECK(bruit_decline(questions, event.id) == BRUIT_OK);
    CHECK(bruit_next_answer(answers, PATIENCE, &event, NULL, 0) == BRUIT_OK);
    CHECK(event.kind == BRUIT_MISSING_SILENT && event.remaining == 0);
    bruit_answers_free(answers);

    question.tags = "role";
    FAILS(bruit_ask(a, &question, &answers), BRUIT_INVALID, "KEY=VALUE");
    FAILS(bruit_ask(a, NULL, &answers), BRUIT_INVALID, "the question is missing");
    FAILS(bruit_send(a, "c", "echo", "", 0), BRUIT_NOT_FOUND, "no member has this name");
    FAILS(bruit_send(a, "b", "other", "", 0), BRUIT_REFUSED, "does not answer this topic");
    FAILS(bruit_send(a, "b", "echo", payload, 65537), BRUIT_INVALID, "65537 bytes");
    bruit_free(b);
    CHECK(bruit_next_question(questions, -1, &event, NULL, 0) == BRUIT_ENDED);
    bruit_questions_free(questions);
    bruit_answers_free(NULL);
    bruit_free(a);
}

/* Runs a core that is alone until it has an event about a question. */
static bruit_question_event next(bruit_core *core, uint64_t *now) {
    bruit_question_event event;
    bruit_datagram out;
    for (int step = 0; step < 100; step++) {
        CHECK(bruit_core_transmit(core, *now, &out) == BRUIT_TIMEOUT);
        if (bruit_core_question(core, *now, &event, data, sizeof data) == BRUIT_OK)
            return event;
        *now = bruit_core_deadline(core);
        CHECK(bruit_core_tick(core, *now) == BRUIT_OK);
    }
    exit(1);
}

static void with_a_core(void) {
    bruit_config config = {.size = sizeof config, .name = "c", .advertise = "127.0.0.1:4000", .default_key = 1};
    uint64_t now = 1, id;
    bruit_core *core = bruit_core_new(&config, 100, 200, now);
    bruit_question question = {.topic = "echo", .data = payload, .len = 65536, .to = "c"};
    CHECK(bruit_core_answer(core, "echo") == BRUIT_OK && bruit_core_ask(core, now, &question, &id) == BRUIT_OK);
    bruit_question_event event = next(core, &now);
    CHECK(event.kind == BRUIT_ASKED && event.len == 65536 && event.within_ns == 5000000000);
    CHECK(bruit_core_reply(core, now, event.id, data, event.len) == BRUIT_OK);
    event = next(core, &now);
    CHECK(event.kind == BRUIT_ANSWERED && event.id == id && event.remaining == 0 && strcmp(data, payload) == 0);

    question.is_message = 1;
    CHECK(bruit_core_ask(core, now, &question, &id) == BRUIT_OK);
    FAILS(bruit_core_ask(core, now, &question, &event.id), BRUIT_BUSY, "room");
    CHECK(bruit_core_cancel(core, now, id) == BRUIT_OK && bruit_core_ask(core, now, &question, &id) == BRUIT_OK);
    CHECK(next(core, &now).kind == BRUIT_MESSAGE && next(core, &now).kind == BRUIT_ANSWERED);
    CHECK(bruit_core_stop_answering(core, "echo") == BRUIT_OK && bruit_core_ask(core, now, &question, &id) == BRUIT_OK);
    CHECK(next(core, &now).kind == BRUIT_MISSING_NO_HANDLER && bruit_core_decline(core, now, id) == BRUIT_OK);
    bruit_core_free(core);
}

int main(void) {
    for (size_t at = 0; at < 65536; at++)
        payload[at] = (char)('a' + at % 23);
    with_nodes();
    with_a_core();
    return 0;
}
