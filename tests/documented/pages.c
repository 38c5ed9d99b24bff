/* A frame for the blocks of the manual for C. `.ci/documented` fills and compiles it. */
#include <err.h>
#include <stdio.h>
#include <string.h>

#include <bruit.h>

enum { LONGEST_STEP_NS = 1000000 };
void take_over_the_work_of(const char *name);
void connect_to(const char *address);
int have_work(void);
void do_a_step(void);

void start(void) {
    // Block 2 of docs/c.md
}

void calls(bruit_config *settings, bruit_node *node, bruit_event event) {
    bruit_config config = *settings;
    // Block 4 of docs/c.md
    // Block 5 of docs/c.md
    // Block 6 of docs/c.md
    // Block 7 of docs/c.md
    // Block 8 of docs/c.md
    // Block 9 of docs/c.md
    *settings = config;
}

void questions(bruit_node *node) {
    // Block 10 of docs/c.md
}
