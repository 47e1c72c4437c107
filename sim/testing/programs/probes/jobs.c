/* The probes of job control, of the parent-death signal and of `/proc`. `probes.c` includes this file. */
#include <sys/personality.h>

/* Prints the signal that has stopped a child within 100 ms, if any. */
static void stopped_by(pid_t child) {
    int status;
    ms(100);
    P("%s", waitpid(child, &status, WUNTRACED | WNOHANG) > 0 ? sigabbrev_np(WSTOPSIG(status)) : "running");
}

/* The text of a file in `/proc`, whose path has a place for a number. */
static char *proc_text(const char *format, int number) {
    char path[99];
    sprintf(path, format, number);
    int len = read(open(path, O_RDONLY), buf, 1 << 16);
    buf[len < 0 ? 0 : len] = 0;
    return buf;
}

/* A field of `/proc/PID/stat` after the name, by its number in proc_pid_stat(5). */
static char *stat_field(pid_t process, int number) {
    char *field = strtok(strrchr(proc_text("/proc/%d/stat", process), ')') + 1, " ");
    while (number-- > 3)
        field = strtok(0, " ");
    return field;
}

static void *start_watched_child(void *child) {
    *(pid_t *)child = CHILD(prctl(PR_SET_PDEATHSIG, SIGKILL); ms(900));
    ms(100);
    return 0;
}

CASE(parent_death_signal_follows_the_thread) {
    pid_t child;
    joined(spawn(start_watched_child, (long)&child));
    reap(child);
}

CASE(stop_interrupts_only_some_calls) {
    struct epoll_event event;
    struct timespec span = {0, 400000000};
    sigset_t none = block(SIGUSR1);
    int ends[2];
    udp(ends);
    setsockopt(ends[1], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 400000}, sizeof(struct timeval));
    pid_t children[] = {
        CHILD(_exit(epoll_wait(epoll_create1(0), &event, 1, 400) < 0 ? errno : 0)),
        CHILD(_exit(sigtimedwait(&none, 0, &span) < 0 ? errno : 0)),
        CHILD(_exit(read(ends[1], buf, 1) < 0 ? errno : 0)),
        CHILD(_exit(poll(0, 0, 400) < 0 ? errno : 0)),
        CHILD(_exit(nanosleep(&span, 0) < 0 ? errno : 0)),
    };
    for (int round = 0; round < 2; round++) {
        ms(100);
        for (int index = 0; index < 5; index++)
            kill(children[index], round ? SIGCONT : SIGSTOP);
    }
    for (int index = 0; index < 5; index++)
        reap(children[index]);
}

CASE(terminal_signals_stop_a_job_but_not_an_orphaned_group) {
    pid_t children[] = {
        CHILD(setpgid(0, 0); signal(SIGTSTP, SIG_DFL); pause()),
        CHILD(setsid(); signal(SIGTSTP, SIG_DFL); pause()),
        CHILD(setpgid(0, 0); signal(SIGTSTP, SIG_DFL); sigset_t set = block(SIGTSTP); ms(400);
              sigprocmask(SIG_UNBLOCK, &set, 0); pause()),
    };
    ms(50);
    for (int index = 0; index < 3; index++) {
        kill(children[index], SIGTSTP);
        stopped_by(children[index]);
    }
    ms(200);
    stopped_by(children[2]);
    for (int index = 0; index < 3; index++)
        kill(children[index], SIGKILL);
}

CASE(orphaned_group_is_hung_up) {
    volatile int *hangups = shared(4);
    reap(CHILD(setsid(); pid_t job = CHILD(setpgid(0, 0); handle(SIGHUP, hit, 0); raise(SIGSTOP); *hangups = hits);
               waitpid(job, 0, WUNTRACED)));
    ms(200);
    P("%d", *hangups);
}

CASE(proc_has_init_zombies_and_start_times) {
    ms(300);
    pid_t child = CHILD();
    ms(100);
    long own_start = atol(stat_field(getpid(), 22));
    P("%s", stat_field(child, 3));
    P("%d", atol(stat_field(child, 22)) - own_start >= 25);
    P("%s", stat_field(1, 4));
    reap(child);
    P("%d", *proc_text("/proc/%d/stat", child));
}

CASE(oom_score_can_only_rise) {
    int setting = open("/proc/self/oom_score_adj", O_WRONLY);
    R(write(setting, "500\n", 4));
    R(write(setting, "2000", 4));
    reap(CHILD(_exit(atoi(proc_text("/proc/%d/oom_score_adj", getpid())) / 10)));
}

CASE(proc_lists_sockets) {
    int listening = listener(1), connected = dial(listening, 0), port = ntohs(name_of(listening).sin_port);
    char row[99];
    sprintf(row, "0100007F:%04X 00000000:0000 0A", port);
    P("%d", !!strstr(proc_text("/proc/net/tcp", 0), row));
    sprintf(row, "0100007F:%04X 0100007F:%04X 01", ntohs(name_of(connected).sin_port), port);
    P("%d", !!strstr(proc_text("/proc/net/tcp", 0), row));
    sprintf(row, "0100007F:%04X 00000000:0000 07", ntohs(name_of(bound(SOCK_DGRAM)).sin_port));
    P("%d", !!strstr(proc_text("/proc/net/udp", 0), row));
}

CASE(capabilities_can_only_be_dropped) {
    unsigned header[2] = {0x20080522}, sets[6] = {0};
    R(syscall(SYS_capset, header, sets));
    sets[0] = sets[1] = 1;
    R(syscall(SYS_capset, header, sets));
    OK(personality(0xffffffff));
}
