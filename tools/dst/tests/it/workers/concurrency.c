// Small programs for the tests of `dst test`, each with one kind of concurrency bug or with something that only looks
// like one. The first argument chooses among them.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

static atomic_int ready, value;
static pthread_mutex_t first = PTHREAD_MUTEX_INITIALIZER, second = PTHREAD_MUTEX_INITIALIZER;

static pthread_t start(void *(*work)(void *)) {
    pthread_t thread;
    pthread_create(&thread, 0, work, 0);
    return thread;
}

// Sets the flag before the value. Both stores are plain moves on x86-64.
static void *publish(void *unused) {
    atomic_store_explicit(&ready, 1, memory_order_release);
    atomic_store_explicit(&value, 7, memory_order_release);
    return unused;
}

static void *consume(void *unused) {
    assert(!atomic_load(&ready) || atomic_load(&value) == 7);
    return unused;
}

static void *compute(void *unused) {
    static volatile long sum;
    for (long n = 0; n < 20000000; n++) sum += n;
    return unused;
}

static void *tick(void *unused) {
    for (;;) usleep(20);
    return unused;
}

static void *lock_backwards(void *unused) {
    pthread_mutex_lock(&second);
    pthread_mutex_lock(&first);
    pthread_mutex_unlock(&first);
    pthread_mutex_unlock(&second);
    return unused;
}

static void *work_slowly(void *unused) {
    for (int n = 0; n < 120000; n++) usleep(20);
    return unused;
}

int main(int count, char **args) {
    if (!strcmp(args[1], "publishes")) {
        pthread_t writer = start(publish);
        consume(0);
        pthread_join(writer, 0);
    } else if (!strcmp(args[1], "crowds")) {
        // The reader sees the gap only if none of the writers has got past it.
        for (int n = 0; n < 12; n++) start(publish);
        pthread_join(start(consume), 0);
    } else if (!strcmp(args[1], "computes")) {
        pthread_join(start(compute), 0);
    } else if (!strcmp(args[1], "deadlocks")) {
        start(tick);
        pthread_t other = start(lock_backwards);
        pthread_mutex_lock(&first);
        pthread_mutex_lock(&second);
        pthread_mutex_unlock(&second);
        pthread_mutex_unlock(&first);
        pthread_join(other, 0);
    } else if (!strcmp(args[1], "waits")) {
        pthread_join(start(work_slowly), 0);
    } else if (!strcmp(args[1], "hopes")) {
        start(publish);
        usleep(200000);
        assert(atomic_load(&ready));
    } else if (!strcmp(args[1], "hurries")) {
        // With half of the seeds, the wait is just shorter than the longest preemption.
        unsigned char coin;
        getrandom(&coin, 1, 0);
        start(publish);
        usleep(coin % 2 ? 200000 : 7900);
        assert(atomic_load(&ready));
    }
}
