/* The probes that have more than one process. `probes.c` includes this file. */
#include <spawn.h>
#include <sys/shm.h>
#include <sys/wait.h>

/* Runs statements in a child, which then exits with 0. Returns its id. */
#define CHILD(...)                                                                                                     \
    ({                                                                                                                 \
        pid_t child_ = fork();                                                                                         \
        if (!child_) {                                                                                                 \
            __VA_ARGS__;                                                                                               \
            _exit(0);                                                                                                  \
        }                                                                                                              \
        child_;                                                                                                        \
    })

/* Waits for a child, and prints how it has ended. */
static void reap(pid_t child) {
    int status;
    if (waitpid(child, &status, 0) < 0)
        P("%s", strerrorname_np(errno));
    else if (WIFEXITED(status))
        P("exit-%d", WEXITSTATUS(status));
    else
        P("SIG%s", sigabbrev_np(WTERMSIG(status)));
}

static void *shared(size_t len) {
    return mmap(0, len, RW, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
}

static void executable(const char *name, const char *text) {
    int fd = creat(name, 0755);
    write(fd, text, strlen(text));
    close(fd);
}

/* Prints the output of a shell line. */
static void shell(const char *command) {
    FILE *output = popen(command, "r");
    while (fgets(buf, 200, output))
        P("%.*s", (int)strcspn(buf, "\n"), buf);
    pclose(output);
}

CASE(fork_copies_private_memory) {
    volatile int on_stack = 1, *on_heap = calloc(1, 4), *in_common = shared(4);
    pid_t child = CHILD(ms(20); *in_common = on_stack + hits + *on_heap; on_stack = hits = *on_heap = 9);
    on_stack = hits = *on_heap = 2;
    reap(child);
    P("%d %d %d %d", on_stack, hits, *on_heap, *in_common);
}

CASE(fork_follows_advice) {
    char *pages = mmap(0, 8192, RW, ANON, -1, 0);
    pages[0] = pages[4096] = 7;
    R(madvise(pages, 4096, MADV_WIPEONFORK));
    R(madvise(pages + 4096, 4096, MADV_DONTFORK));
    reap(CHILD(_exit(pages[0] + 10 * (msync(pages + 4096, 4096, 0) < 0))));
    P("%d %d", pages[0], pages[4096]);
}

CASE(fork_keeps_mappings_of_a_file) {
    int fd = file("mapped", 'a', 8192);
    volatile char *own = mmap(0, 8192, RW, MAP_PRIVATE, fd, 0), *all = mmap(0, 8192, RW, MAP_SHARED, fd, 0);
    pid_t child = CHILD(own[0] = 'c'; ms(20); all[4096] = 's'; _exit(own[4096] == 's' && own[0] == 'c'));
    own[0] = 'p';
    reap(child);
    pread(fd, buf, 8192, 0);
    P("%c%c %c%c", own[0], own[4096], buf[0], buf[4096]);
}

/* What each page of a process should be: its protection or -1 if it is not mapped, and its first byte. */
enum { PAGES = 96, PAGE = 4096 };
static struct {
    signed char protection, value;
} model[PAGES];

/* Changes some pages at random, and the model with them. */
static void change_pages(char *pages) {
    int first = rand() % PAGES, len = 1 + rand() % (PAGES - first), kind = rand() % 8, has_hole = 0;
    int protection = (int[]){PROT_NONE, PROT_READ, RW, RW}[rand() % 4];
    char *start = pages + first * PAGE;
    for (int page = first; page < first + len; page++)
        has_hole |= model[page].protection < 0;
    if (kind == 0 || has_hole) {
        mmap(start, len * PAGE, protection, ANON | MAP_FIXED, -1, 0);
        for (int page = first; page < first + len; page++)
            model[page].protection = protection, model[page].value = 0;
    } else if (kind == 1) {
        mprotect(start, len * PAGE, protection);
        for (int page = first; page < first + len; page++)
            model[page].protection = protection;
    } else if (kind == 2) {
        madvise(start, PAGE, MADV_DONTNEED);
        model[first].value = 0;
    } else if (kind == 3 && len > 1) {
        mremap(start, PAGE, PAGE, MREMAP_MAYMOVE | MREMAP_FIXED, start + (len - 1) * PAGE);
        model[first + len - 1] = model[first];
        model[first].protection = -1;
    } else if (kind == 4) {
        munmap(start, PAGE);
        model[first].protection = -1;
    } else {
        for (int page = first; page < first + len; page += 3)
            if (model[page].protection == RW)
                pages[page * PAGE] = model[page].value = rand();
    }
}

/* Whether a page is as in the model. System calls try the accesses that may fail. */
static int is_as_modelled(char *pages, int page, int pipe_ends[2]) {
    char *start = pages + page * PAGE, byte;
    if (write(pipe_ends[1], start, 1) < 0)
        return model[page].protection <= PROT_NONE;
    int is_writable = getrandom(start + 1, 1, 0) == 1;
    read(pipe_ends[0], &byte, 1);
    return model[page].protection == (is_writable ? RW : PROT_READ) && byte == model[page].value;
}

/* A tree of processes change their mappings in turns. Each counts the pages that differ from its own model. */
CASE(forks_change_their_mappings_at_random) {
    char *pages = mmap(0, PAGES * PAGE, PROT_NONE, ANON, -1, 0);
    int *counts = shared(8), depth = 0, pipe_ends[2];
    pipe(pipe_ends);
    for (int step = 1, steps = 1000; step <= steps; step++) {
        change_pages(pages);
        int seed = rand();
        if (step % 50 == 0 && depth < 2 && fork() == 0) {
            depth++, step = 0, steps = 120;
            srand(seed);
            pipe(pipe_ends);
        }
        usleep(1 + rand() % 100);
        for (int sample = 0; sample < 4; sample++)
            __sync_fetch_and_add(&counts[is_as_modelled(pages, rand() % PAGES, pipe_ends)], 1);
    }
    while (wait(0) > 0) {
    }
    if (depth > 0)
        _exit(0);
    P("wrong=%d right=%d", counts[0], counts[1]);
}

CASE(vfork_shares_memory_and_suspends_the_parent) {
    pid_t child = vfork();
    if (!child) {
        ms(20);
        hits = 5;
        _exit(3);
    }
    P("%d", hits);
    reap(child);
    T(posix_spawn(&child, "missing", 0, 0, (char *[]){"missing", 0}, environ));
}

CASE(exec_errors) {
    executable("text", "echo");
    executable("orphan", "#!/missing\n");
    executable("circle", "#!./circle\n");
    close(file("plain", 'a', 1));
    for (char **name = (char *[]){"missing", ".", "plain", "text", "orphan", "circle", "text/x", 0}; *name; name++)
        R(execl(*name, *name, NULL));
    memset(buf, 'x', 200000);
    R(execl("/bin/true", "true", buf, NULL));
    R(execve("/bin/true", (char **)8, 0));
}

CASE(exec_of_scripts_and_copies) {
    executable("inner", "#!/bin/echo one  two\n");
    executable("outer", "#!./inner\n");
    shell("./outer three; cp /bin/echo copy && ./copy copied");
    int fd = memfd_create("false", 0);
    sendfile(fd, open("/bin/false", O_RDONLY), 0, 1 << 30);
    reap(CHILD(fexecve(fd, (char *[]){"false", 0}, environ)));
}

CASE(exec_keeps_and_resets) {
    dup2(file("kept", 'a', 1), 7);
    dup3(7, 8, O_CLOEXEC);
    signal(SIGUSR1, SIG_IGN);
    signal(SIGUSR2, hit);
    umask(027);
    shell("umask; for n in 7 8; do test -e /proc/self/fd/$n; echo $?; done;"
          "kill -USR1 $$; echo a; kill -USR2 $$; echo b");
    reap(CHILD(ualarm(50000, 0); execl("/bin/sleep", "sleep", "9", NULL)));
}

static void *exec_false(void *unused) {
    execl("/bin/false", "false", NULL);
    return 0;
}

CASE(exec_in_a_thread_ends_the_others) {
    reap(CHILD(spawn(exec_false, 0); pause()));
}

CASE(zombies_and_waits) {
    siginfo_t info;
    sigset_t set = block(SIGCHLD);
    pid_t child = CHILD(ms(50); _exit(4));
    R(waitpid(child, 0, WNOHANG));
    sigwaitinfo(&set, &info);
    P("%d %d %d", info.si_pid == child, info.si_code, info.si_status);
    R(waitid(P_ALL, 0, &info, WEXITED | WNOWAIT));
    R(kill(child, 0));
    reap(child);
    R(kill(child, 0));
    signal(SIGCHLD, SIG_IGN);
    reap(CHILD(ms(10)));
}

CASE(stop_and_continue) {
    volatile int *rounds = shared(4);
    int status;
    pid_t child = CHILD(for (;; ms(1)) ++*rounds);
    kill(child, SIGSTOP);
    waitpid(child, &status, WUNTRACED);
    int before = *rounds;
    ms(30);
    P("%#x %d", status, *rounds - before);
    kill(child, SIGCONT);
    waitpid(child, &status, WCONTINUED);
    ms(100);
    P("%#x %d", status, *rounds > before);
    kill(child, SIGSTOP);
    kill(child, SIGKILL);
    reap(child);
}

CASE(groups_and_sessions) {
    pid_t leader = CHILD(pause()), member = CHILD(pause()), away = CHILD(setsid(); pause());
    R(setpgid(member, leader));
    R(setpgid(leader, 0));
    R(setpgid(member, leader));
    while (getsid(away) != away)
        ms(1);
    R(setpgid(away, leader));
    R(kill(-leader, SIGTERM));
    for (int round = 0; round < 3; round++)
        reap(-leader);
    kill(away, SIGABRT);
    reap(away);
}

CASE(orphans_go_to_a_subreaper) {
    pid_t self = getpid();
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    reap(CHILD(CHILD(while (getppid() != self) ms(1); _exit(6))));
    reap(-1);
    reap(CHILD(CHILD(prctl(PR_SET_PDEATHSIG, SIGHUP); pause()); ms(100)));
    reap(-1);
}

CASE(pidfds) {
    siginfo_t info;
    int fd = syscall(SYS_pidfd_open, CHILD(pause()), O_NONBLOCK);
    polled(fd);
    R(waitid(P_PIDFD, fd, &info, WEXITED));
    R(syscall(SYS_pidfd_send_signal, fd, SIGTERM, 0, 0));
    R(poll(&(struct pollfd){fd, POLLIN}, 1, -1));
    R(waitid(P_PIDFD, fd, &info, WEXITED));
    P("%d %d", info.si_code, info.si_status);
    R(syscall(SYS_pidfd_send_signal, fd, SIGTERM, 0, 0));
}

/* An orphan keeps the locks of open files. Record locks are not inherited, and end with their process. */
CASE(locks_of_an_orphan) {
    struct flock of_file = {F_WRLCK, SEEK_SET, 0, 1}, of_process = {F_WRLCK, SEEK_SET, 1, 1};
    int other = file("locked", 'a', 2), go_on[2];
    pipe(go_on);
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    reap(CHILD({
        int fd = open("locked", O_RDWR), status;
        flock(fd, LOCK_EX);
        fcntl(fd, F_OFD_SETLK, &of_file);
        fcntl(fd, F_SETLK, &of_process);
        waitpid(CHILD(_exit(fcntl(fd, F_SETLK, &of_process) < 0)), &status, 0);
        CHILD(read(go_on[0], buf, 1));
        _exit(WEXITSTATUS(status));
    }));
    R(flock(other, LOCK_EX | LOCK_NB));
    R(fcntl(other, F_OFD_SETLK, &of_file));
    R(fcntl(other, F_SETLK, &of_process));
    write(go_on[1], "x", 1);
    reap(-1);
    R(flock(other, LOCK_EX | LOCK_NB));
    reap(CHILD(flock(other, LOCK_UN)));
    R(flock(open("locked", O_RDWR), LOCK_EX | LOCK_NB));
}

CASE(listener_of_a_child) {
    int inherited = listener(2);
    in4 address = name_of(inherited);
    pid_t child = CHILD(pause());
    close(inherited);
    int client = socket(AF_INET, SOCK_STREAM, 0), rival = socket(AF_INET, SOCK_STREAM, 0);
    R(connect(client, SA(address)));
    R(write(client, "x", 1));
    R(bind(rival, SA(address)));
    kill(child, SIGKILL);
    reap(child);
    R(read(client, buf, 1));
}

CASE(futexes_between_processes) {
    struct {
        sem_t is_locked;
        pthread_mutex_t mutex;
    } *both = shared(sizeof *both);
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(&both->mutex, &attributes);
    sem_init(&both->is_locked, 1, 0);
    pid_t child = CHILD({
        ms(10);
        pthread_mutex_lock(&both->mutex);
        sem_post(&both->is_locked);
        syscall(SYS_futex, &hits, FUTEX_WAIT, 0, 0);
    });
    R(sem_wait(&both->is_locked));
    ms(10);
    R(syscall(SYS_futex, &hits, FUTEX_WAKE, 1));
    kill(child, SIGKILL);
    T(pthread_mutex_lock(&both->mutex));
}

CASE(system_v_memory) {
    struct shmid_ds status;
    int key = 0x5EED0000 + getpid(), id = shmget(key, 100, IPC_CREAT | 0600);
    R(shmget(key, 100, IPC_CREAT | IPC_EXCL | 0600));
    R(shmget(key, 101, 0));
    char *bytes = shmat(id, 0, 0);
    reap(CHILD(*(char *)shmat(shmget(key, 0, 0), 0, 0) = 'x'; shmctl(id, IPC_STAT, &status); _exit(status.shm_nattch)));
    R(shmctl(id, IPC_RMID, 0));
    R(shmget(key, 0, 0));
    R(shmctl(id, IPC_STAT, &status));
    P("%c %lu %zu %o", *bytes, status.shm_nattch, status.shm_segsz, status.shm_perm.mode);
    R(shmdt(bytes));
    R(shmdt(bytes));
    R(shmctl(id, IPC_STAT, &status));
}

CASE(sigio_for_input) {
    int ends[2];
    sigset_t set = block(SIGIO);
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    R(fcntl(ends[0], F_SETOWN, getpid()));
    for (int is_on = 1; is_on >= 0; is_on--) {
        R(ioctl(ends[0], FIOASYNC, &is_on));
        reap(CHILD(write(ends[1], "x", 1)));
        R(sigtimedwait(&set, 0, &(struct timespec){0, 50000000}));
    }
}

CASE(limit_of_processes) {
    setrlimit(RLIMIT_NPROC, &(struct rlimit){1, 1});
    OK(CHILD());
}

CASE(large_heap_grows_after_a_fork) {
    enum { MIB = 1 << 20 };
    char *heap = mmap(0, 40 * MIB, RW, ANON, -1, 0);
    heap[0] = heap[20 * MIB] = heap[39 * MIB] = 1;
    pid_t child = CHILD(heap[0] = 5; ms(20); _exit(heap[0] + heap[20 * MIB]));
    heap[20 * MIB] = 2;
    heap = M(mremap(heap, 40 * MIB, 80 * MIB, MREMAP_MAYMOVE));
    reap(child);
    P("%d %d %d %d", heap[0], heap[20 * MIB], heap[39 * MIB], heap[79 * MIB]);
}

CASE(stopped_process_takes_nothing) {
    sem_t *semaphore = shared(sizeof *semaphore);
    int ends[2];
    sem_init(semaphore, 1, 0);
    pipe(ends);
    pid_t stopped[] = {CHILD(sem_wait(semaphore)), CHILD(read(ends[0], buf, 1))};
    ms(20);
    pid_t running = CHILD(sem_wait(semaphore));
    ms(20);
    for (int index = 0; index < 2; index++) {
        kill(stopped[index], SIGSTOP);
        waitpid(stopped[index], 0, WUNTRACED);
    }
    sem_post(semaphore);
    write(ends[1], "x", 1);
    reap(running);
    for (int index = 0; index < 2; index++) {
        kill(stopped[index], SIGKILL);
        reap(stopped[index]);
    }
    polled(ends[0]);
}

CASE(first_fatal_signal_counts) {
    pid_t child = CHILD(pause());
    ms(20);
    kill(child, SIGTERM);
    kill(child, SIGKILL);
    reap(child);
}
