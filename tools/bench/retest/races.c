// Each value of CASE selects one race. FIXED repairs it, and LOGS adds a log line that repairs nothing.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#define LOG() (LOGS ? fprintf(stderr, "working\n") : 0)

enum { LOST_UPDATE, LOCK_ORDER, STOLEN_WAKEUP, EARLY_PUBLISH };

static pthread_mutex_t first = PTHREAD_MUTEX_INITIALIZER, second = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t filled = PTHREAD_COND_INITIALIZER;
static atomic_int value, ready;

static void lost_update(void) {
    if (FIXED) pthread_mutex_lock(&first);
    value = value + 1;
    if (FIXED) pthread_mutex_unlock(&first);
}

static void lock_order(long id) {
    int reversed = !FIXED && id == 0;
    pthread_mutex_lock(reversed ? &second : &first);
    pthread_mutex_lock(reversed ? &first : &second);
    pthread_mutex_unlock(&first);
    pthread_mutex_unlock(&second);
}

static void stolen_wakeup(long id) {
    pthread_mutex_lock(&first);
    if (id % 2) {
        value++;
        pthread_cond_signal(&filled);
    } else {
        while (value == 0) {
            pthread_cond_wait(&filled, &first);
            if (!FIXED) break;
        }
        assert(value > 0);
        value--;
    }
    pthread_mutex_unlock(&first);
}

static void early_publish(long id) {
    if (id == 0) {
        if (!FIXED) ready = 1;
        value = 42;
        ready = 1;
    } else if (ready) {
        assert(value == 42);
    }
}

static void *work(void *id) {
    for (int round = 0; round < 3; round++) {
        LOG();
        if (CASE == LOST_UPDATE) lost_update();
        if (CASE == LOCK_ORDER) lock_order((long)id);
        if (CASE == STOLEN_WAKEUP) stolen_wakeup((long)id);
        if (CASE == EARLY_PUBLISH) early_publish((long)id);
    }
    return NULL;
}

int main(void) {
    pthread_t threads[4];
    for (long id = 0; id < 4; id++) pthread_create(&threads[id], NULL, work, (void *)id);
    for (long id = 0; id < 4; id++) pthread_join(threads[id], NULL);
    if (CASE == LOST_UPDATE) assert(value == 12);
}
