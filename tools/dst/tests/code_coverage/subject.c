// A program whose coverage is known. The tests compare each line that ends in `reached` or `missed` with the report.

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/wait.h>
#include <unistd.h>

#define KEPT __attribute__((noinline))

static volatile int sink, never;
static int shared;

KEPT void large_and_unused(void) {
    for (int i = 0; i < never; i++) printf("%d %d %d %d\n", i, sink, never, shared); // missed
    for (int i = 0; i < sink; i++) printf("%d %d %d %d\n", i, never, sink, shared); // missed
}

KEPT void small_and_unused(void) {
    sink = 1; // missed
}

// Its address is taken below, so it also has a copy of its own, which never runs.
static inline __attribute__((always_inline)) void only_inlined(void) {
    sink = 2; // reached
}

// With optimisation, the atomic instruction is the first of the function, so both kinds of breakpoint are there.
KEPT void increment(void) {
    __atomic_fetch_add(&shared, 1, __ATOMIC_SEQ_CST); // reached
}

KEPT void *in_thread(void *unused) {
    increment(); // reached
    return unused;
}

KEPT void in_child(void) {
    sink = 3; // reached
    if (!never) _exit(0);
}

KEPT void watched(void) {
    sink = 4; // reached
}

#define DRAWN(n) KEPT static void drawn_##n(void) { sink = 10 + n; }
DRAWN(0) DRAWN(1) DRAWN(2) DRAWN(3) DRAWN(4) DRAWN(5) DRAWN(6) DRAWN(7)
static void (*const drawn[])(void) = {drawn_0, drawn_1, drawn_2, drawn_3, drawn_4, drawn_5, drawn_6, drawn_7};
void (*volatile unused[])(void) = {large_and_unused, small_and_unused, only_inlined};

int main(int count, char **arguments) {
    const char *mode = count > 1 ? arguments[1] : "";
    if (strcmp(mode, "introspect") == 0) printf("%*s\n", *(volatile unsigned char *)small_and_unused, "");
    pthread_t thread;
    pthread_create(&thread, 0, in_thread, 0); // reached
    in_thread(0);
    pthread_join(thread, 0);
    only_inlined(); // reached
    if (never) {
        sink = 5; // missed
    }
    if (fork() == 0) {
        in_child(); // reached
        sink = 6; // missed
    }
    wait(0);
    if (fork() == 0) {
        void (*volatile indirect)(void) = in_child;
        indirect(); // reached
        sink = 7; // missed
    }
    wait(0);
    watched(); // reached
    unsigned char choice = 0;
    if (strcmp(mode, "draw") == 0 && getrandom(&choice, 1, 0) != 1) abort();
    drawn[choice % 8]();
    printf("%d\n", sink);
    return strcmp(mode, "fail") == 0;
}
