// A bank whose `teller` passes each request on to its `ledger`, and repeats it if the reply is missing or late. With
// any other argument, this is its test: it pays into a new account, and expects that no account was credited twice.
#include <netdb.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static char request[256], reply[256];

static int receive(int connection, char *line) {
    memset(line, 0, sizeof reply);
    while (read(connection, line, 1) == 1)
        if (*line++ == '\n') return 1;
    return 0;
}

static int ask(const char *name) {
    struct addrinfo *found;
    getaddrinfo(name, "7000", &(struct addrinfo){.ai_family = AF_INET}, &found);
    int connection = socket(AF_INET, SOCK_STREAM, 0);
    connect(connection, found->ai_addr, found->ai_addrlen);
    write(connection, request, strlen(request));
    int is_late = !poll(&(struct pollfd){connection, POLLIN}, 1, 100);
    int is_answered = receive(connection, reply);
    if (is_answered && is_late && !strcmp(name, "ledger")) {
        write(connection, request, strlen(request));
        receive(connection, reply);
    }
    close(connection);
    return is_answered;
}

static void teller(void) {
    if (ask("ledger")) {
        if (!strcmp(reply, "booked\n")) strcpy(request, "RECEIPT\n"), ask("ledger");
    } else {
        ask("ledger");
    }
}

static void ledger(void) {
    static char last[256], twice[256] = "none\n";
    if (!strcmp(request, last) && strchr(request, ' ')) strcpy(twice, strrchr(request, ' ') + 1);
    strcpy(last, request);
    strcpy(reply, !strcmp(request, "AUDIT\n") ? twice : strchr(request, ' ') ? "booked\n" : "printed\n");
}

static void serve(void (*handle)(void)) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    bind(listener, (void *)&(struct sockaddr_in){AF_INET, htons(7000)}, sizeof(struct sockaddr_in));
    listen(listener, 8);
    for (puts("ready");;) {
        int connection = accept(listener, 0, 0);
        while (receive(connection, request)) {
            handle();
            write(connection, reply, strlen(reply));
        }
        close(connection);
    }
}

int main(int count, char **arguments) {
    signal(SIGPIPE, SIG_IGN);
    if (!strcmp(arguments[1], "teller")) serve(teller);
    if (!strcmp(arguments[1], "ledger")) serve(ledger);

    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    // The account lies beyond the bytes that a trace shows.
    sprintf(request, "CREDIT %70s account-%ld\n", "to", now.tv_nsec);
    ask("teller");
    strcpy(request, "AUDIT\n");
    ask("teller");
    FILE *report = fopen("/report", "w");
    fputs("<testsuites><testcase name='audit'>", report);
    if (strcmp(reply, "none\n")) fprintf(report, "<failure>wrong balance of %s</failure>", reply);
    fputs("</testcase></testsuites>", report);
}
