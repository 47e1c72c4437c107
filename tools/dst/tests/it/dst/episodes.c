// Servers that each trust something which one episode of the swarm takes away. A server exits with 3 when it notices.
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

static atomic_int ticks;

static void *tick(void *unused) {
    for (;; ticks++) usleep(20000);
}

// Trusts that no other thread gets far ahead during a `link`.
static void commit(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, tick, NULL);
    close(creat("draft", 0600));
    for (;; usleep(50000)) {
        int before = ticks;
        link("draft", "version");
        if (ticks - before > 4) exit(3);
        unlink("version");
    }
}

// Trusts that a restart follows a failed sync within four seconds.
static void await_restart(void) {
    int log = creat("log", 0600);
    while (write(log, "x", 1) < 0 || fsync(log) == 0) usleep(50000);
    sleep(4);
    exit(3);
}

// Its child holds a lock. A careful server refuses to start while the lock is held, and a careless one aborts.
static void lock(int is_careful) {
    if (flock(creat("lock", 0600), LOCK_EX | LOCK_NB) < 0) is_careful ? exit(1) : abort();
    fork();
    for (;; usleep(50000)) rename("lock", "lock");
}

int main(int count, char **args) {
    puts("ready");
    fflush(stdout);
    if (!strcmp(args[1], "commit")) commit();
    if (!strcmp(args[1], "await-restart")) await_restart();
    lock(!strcmp(args[1], "careful-lock"));
}
