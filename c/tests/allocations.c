/* Counts the allocations between bruit_start and bruit_free: those of the program, and those of the node's thread.
 *
 * The linker leads the calls of these functions here: `-Wl,--wrap=malloc` and so on. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include <bruit.h>

static atomic_int running, count;

void *__real_malloc(size_t size);
void *__real_calloc(size_t number, size_t size);
void *__real_realloc(void *at, size_t size);
int __real_posix_memalign(void **at, size_t alignment, size_t size);
bruit_node *__real_bruit_start(const bruit_config *config);
void __real_bruit_free(bruit_node *node);

void *__wrap_malloc(size_t size) {
    count += running;
    return __real_malloc(size);
}

void *__wrap_calloc(size_t number, size_t size) {
    count += running;
    return __real_calloc(number, size);
}

void *__wrap_realloc(void *at, size_t size) {
    count += running;
    return __real_realloc(at, size);
}

int __wrap_posix_memalign(void **at, size_t alignment, size_t size) {
    count += running;
    return __real_posix_memalign(at, alignment, size);
}

/* Adds to a counter, and reads it. The first time, the calls allocate the memory that later ones use. */
static void add_and_get(const bruit_node *node) {
    char sum[24];
    if (bruit_write(node, "hits", BRUIT_OP_ADD, BRUIT_RULE_KEEP, "1", 1) != BRUIT_OK ||
        bruit_get(node, "hits", sum, sizeof sum, NULL) != BRUIT_OK) {
        fprintf(stderr, "%s\n", bruit_error());
        exit(4);
    }
}

bruit_node *__wrap_bruit_start(const bruit_config *config) {
    bruit_node *node = __real_bruit_start(config);
    add_and_get(node);
    free(malloc(1));
    int before = count;
    running = 1;
    free(malloc(1));
    if (before != 0 || count != 1) {
        fprintf(stderr, "the allocations are not counted\n");
        exit(3);
    }
    count = 0;
    add_and_get(node);
    return node;
}

void __wrap_bruit_free(bruit_node *node) {
    running = 0;
    printf("allocations: %d\n", count);
    __real_bruit_free(node);
}
