// Two services that print what they meet. `db ADDRESS` counts requests, and `api NAME` sends them and writes two files.
// With a further argument, `api` looks the name up only once.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int check(const char *what, int result) {
    if (result < 0) printf("%s: %s\n", what, strerrorname_np(errno));
    return result;
}

static void db(const char *ip) {
    struct sockaddr_in address = {AF_INET, htons(7000), {inet_addr(ip)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), count = 0;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    check("bind", bind(listener, (void *)&address, sizeof address));
    listen(listener, 8);
    for (puts("ready");;) {
        int connection = accept(listener, 0, 0);
        for (char request; check("request", read(connection, &request, 1)) == 1;) {
            count++;
            write(connection, &count, sizeof count);
        }
        close(connection);
    }
}

static void write_files(void) {
    int log = open("/new", O_WRONLY | O_CREAT, 0644), data = open("/data", O_WRONLY | O_CREAT, 0644);
    if (check("rename", rename("/new", "/api.log")) < 0 && access("/new", F_OK) == 0) puts("not renamed");
    check("log", write(log, "x", 1));
    check("data", write(data, "x", 1));
    if (check("close", close(log)) < 0) check("second close", close(log));
    close(data);
}

static void api(const char *name, int caches) {
    struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM}, *found = 0;
    int connection = -1, last = 0, count;
    for (;; usleep(50000)) {
        write_files();
        if (connection < 0) {
            if (!(caches && found) && getaddrinfo(name, "7000", &hints, &found) == EAI_AGAIN) {
                puts("lookup: EAI_AGAIN");
                continue;
            }
            char *ip = inet_ntoa(((struct sockaddr_in *)found->ai_addr)->sin_addr);
            connection = socket(AF_INET, SOCK_STREAM, 0);
            if (check(ip, connect(connection, found->ai_addr, found->ai_addrlen)) == 0) printf("ready with %s\n", ip);
        }
        int sent = check("send", write(connection, "+", 1));
        if (sent > 0 && check("reply", read(connection, &count, sizeof count)) > 0) {
            if (last && count > last + 1) puts("counted twice");
            last = count;
        } else {
            close(connection);
            connection = -1;
        }
    }
}

int main(int count, char **arguments) {
    signal(SIGPIPE, SIG_IGN);
    if (!strcmp(arguments[1], "db")) db(arguments[2]);
    api(arguments[2], count > 3);
}
