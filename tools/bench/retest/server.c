// This store keeps one file per key. Each value of CASE selects a bug that only a fault can show.
// FIXED repairs it, and LOGS adds a log line that repairs nothing.
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define HAS(bug) (CASE == (bug) && !FIXED)

enum { NO_SYNC, NO_DIRECTORY_SYNC, IN_PLACE, UNLINK_FIRST, IGNORED_ERROR };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int directory;

static int put(const char *key, const char *value) {
    int file = openat(directory, HAS(IN_PLACE) ? key : "new", O_WRONLY | O_CREAT | O_TRUNC, 0600);
    ssize_t length = strlen(value);
    int ok = write(file, value, length) == length || HAS(IGNORED_ERROR);
    if (!HAS(NO_SYNC)) ok = ok && fsync(file) == 0;
    close(file);
    if (!ok) return 0;
    if (HAS(UNLINK_FIRST)) unlinkat(directory, key, 0);
    if (!HAS(IN_PLACE) && renameat(directory, "new", directory, key) != 0) return 0;
    return HAS(NO_DIRECTORY_SYNC) || fsync(directory) == 0;
}

static int get(const char *key, char *value, size_t size) {
    int file = openat(directory, key, O_RDONLY);
    if (file < 0) return 1;
    int ok = read(file, value, size - 1) >= 0;
    close(file);
    return ok;
}

static void *serve(void *connection) {
    char line[200];
    while (fgets(line, sizeof line, connection) && strchr(line, '\n')) {
        char key[64] = "", value[64] = "";
        sscanf(line, "%*s %63s %63s", key, value);
        if (LOGS) fprintf(stderr, "serving %s", line);
        pthread_mutex_lock(&lock);
        int ok = line[0] == 'p' ? put(key, value) : get(key, value, sizeof value);
        pthread_mutex_unlock(&lock);
        // A closed connection tells the client that the outcome is unknown.
        if (!ok) break;
        dprintf(fileno(connection), "OK %s\n", value);
    }
    fclose(connection);
    return NULL;
}

int main(void) {
    signal(SIGPIPE, SIG_IGN);
    directory = open("/", O_RDONLY);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 16) != 0) return 1;
    for (;;) {
        pthread_t thread;
        FILE *connection = fdopen(accept(listener, NULL, NULL), "r");
        if (connection && pthread_create(&thread, NULL, serve, connection) == 0) pthread_detach(thread);
    }
}
