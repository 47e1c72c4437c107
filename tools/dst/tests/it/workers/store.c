// A key/value store that has what a fork of the simulator must get right: a process for each connection, memory that
// they share, a mapped file, and a loop that waits on a plain load.
//
// Usage: store MODE. With `sync` it is correct. With `lazy` it never syncs. With `hang` or `grow` it is correct, but
// loops or allocates without end after a restart.

#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { KEYS = 1000, VALUE = 32 };

static char (*values)[VALUE];
static volatile long *has_started;

static void serve(int connection, int syncs) {
    FILE *requests = fdopen(connection, "r");
    char line[100], value[VALUE];
    int key;
    while (fgets(line, sizeof line, requests)) {
        int is_put = sscanf(line, "k%d %31s", &key, value) == 2;
        memcpy(is_put ? values[key] : value, is_put ? value : values[key], VALUE);
        // A value that has been read must be durable too.
        if (syncs) {
            msync(values, KEYS * VALUE, MS_SYNC);
        }
        dprintf(connection, "%s;", is_put ? "ok" : value);
    }
}

int main(int count, char **arguments) {
    const char *mode = arguments[1];
    int is_restart = access("/values", F_OK) == 0;
    for (volatile long round = 0; is_restart && !strcmp(mode, "hang"); round++) {
    }
    while (is_restart && !strcmp(mode, "grow")) {
        memset(malloc(1 << 20), 1, 1 << 20);
    }

    int file = open("/values", O_RDWR | O_CREAT, 0600);
    if (ftruncate(file, KEYS * VALUE) != 0) {
        return 1;
    }
    sync();
    values = mmap(0, KEYS * VALUE, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    has_started = mmap(0, sizeof *has_started, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 16) != 0) {
        return 1;
    }
    signal(SIGCHLD, SIG_IGN);
    for (long number = 1;; number++) {
        int connection = accept(listener, 0, 0);
        if (fork() == 0) {
            ++*has_started;
            serve(connection, strcmp(mode, "lazy") != 0);
            _exit(0);
        }
        while (*has_started < number) {
        }
        close(connection);
    }
}
