/* Drives a node from an event loop of the program, with its own socket and clock: own_loop NAME PORT [SEED]
 *
 * Prints what happens in the cluster, and leaves it on SIGINT or SIGTERM. The node allocates memory only in
 * bruit_core_new. */
#include <arpa/inet.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include <bruit.h>

static volatile sig_atomic_t shall_leave;
static bool has_left;

static void on_signal(int number) {
    (void)number;
    shall_leave = 1;
}

/* The time for the node, in nanoseconds. */
static uint64_t now(void) {
    struct timespec at;
    clock_gettime(CLOCK_MONOTONIC, &at);
    return (uint64_t)at.tv_sec * 1000000000 + (uint64_t)at.tv_nsec;
}

/* Sends the datagrams and prints the events that the last call has caused. */
static void drain(bruit_core *core, int fd) {
    bruit_datagram out;
    bruit_event event;
    char data[BRUIT_DATA_SIZE];
    /* A datagram may be lost here as well as on the network. The node handles both. */
    while (bruit_core_transmit(core, now(), &out) == BRUIT_OK)
        sendto(fd, out.data, out.len, 0, (struct sockaddr *)&out.to, out.to_len);
    while (bruit_core_event(core, &event, data, sizeof data) == BRUIT_OK) {
        puts(data); /* a sentence, or the payload of a message */
        has_left |= event.kind == BRUIT_LEAVE_DONE;
    }
    fflush(stdout);
}

/* Returns the time until the next timer, in the form for poll. A signal that comes just before poll does not interrupt
 * it, so it is at most a second. */
static int until(uint64_t deadline) {
    uint64_t at = now();
    if (deadline <= at)
        return 0;
    return deadline - at > 1000000000 ? 1000 : (int)((deadline - at) / 1000000 + 1);
}

int main(int argc, char **argv) {
    if (argc < 3) {
        fprintf(stderr, "usage: own_loop NAME PORT [SEED]\n");
        return 2;
    }
    char address[32];
    struct sockaddr_in bound = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(argv[2]))};
    bound.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    struct pollfd socket_fd = {.fd = socket(AF_INET, SOCK_DGRAM, 0), .events = POLLIN};
    if (bind(socket_fd.fd, (struct sockaddr *)&bound, sizeof bound) != 0) {
        perror("own_loop: bind");
        return 1;
    }
    snprintf(address, sizeof address, "127.0.0.1:%d", ntohs(bound.sin_port));

    uint64_t random[2];
    if (getrandom(random, sizeof random, 0) != sizeof random)
        return 1;
    bruit_config config = {.size = sizeof config, .name = argv[1], .advertise = address, .seeds = argv[3]};
    config.default_key = 1; /* or config.key_file, for a key of your own */
    /* The core begins to join at once. */
    bruit_core *core = bruit_core_new(&config, random[0], random[1], now());
    if (core == NULL) {
        fprintf(stderr, "own_loop: %s\n", bruit_error());
        return 1;
    }
    bruit_core_subscribe(core, now(), NULL);
    signal(SIGINT, on_signal);
    signal(SIGTERM, on_signal);
    drain(core, socket_fd.fd);
    /* Go on until the node has left, so that the others do not take its end for a crash. */
    while (!has_left) {
        poll(&socket_fd, 1, until(bruit_core_deadline(core)));
        /* Read the socket before the timers run: a datagram may be the answer that a timer waits for. */
        for (int i = 0; i < 256; i++) {
            char datagram[BRUIT_DATAGRAM_SIZE + 1];
            struct sockaddr_storage from;
            socklen_t from_len = sizeof from;
            ssize_t len = recvfrom(socket_fd.fd, datagram, sizeof datagram, MSG_DONTWAIT, (struct sockaddr *)&from, &from_len);
            if (len < 0)
                break;
            bruit_core_receive(core, now(), (struct sockaddr *)&from, from_len, datagram, (size_t)len);
            drain(core, socket_fd.fd);
        }
        if (shall_leave) {
            shall_leave = 0;
            bruit_core_leave(core, now());
        }
        bruit_core_tick(core, now());
        drain(core, socket_fd.fd);
    }
    bruit_core_free(core);
    return 0;
}
