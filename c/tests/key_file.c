/* Starts a node with the key file that the argument names. Prints "started", or the reason why it has not. */
#include <unistd.h>

#include "check.h"

int main(int argc, char **argv) {
    CHECK(argc == 2);
    /* The signal ends this program if the library waits for ever. */
    alarm(120);
    bruit_config config = {.size = sizeof config, .name = "a", .bind = "127.0.0.1:0", .key_file = argv[1]};
    bruit_node *node = bruit_start(&config);
    puts(node == NULL ? bruit_error() : "started");
    bruit_free(node);
    return 0;
}
