/* The probes that start as root. `probes.c` includes this file, and their names begin with `root_`. */
#include <grp.h>
#include <linux/capability.h>
#include <sys/fsuid.h>

/* Acts as a user with the group of the same number, and keeps the way back to root. */
static void become(int id) {
    seteuid(0);
    setegid(id);
    seteuid(id);
}

static void owned(const char *name, int mode, int user, int group) {
    S_ISDIR(mode) ? mkdir(name, 0) : mknod(name, 0, 0);
    chown(name, user, group);
    chmod(name, mode & 07777);
}

static void show_owner(const char *name) {
    struct stat status = {0};
    lstat(name, &status);
    P("%o/%d:%d", status.st_mode & 07777, status.st_uid, status.st_gid);
}

static struct __user_cap_header_struct own_header = {_LINUX_CAPABILITY_VERSION_3};

static int set_capabilities(int effective, int permitted, int inheritable) {
    return syscall(SYS_capset, &own_header, (int[6]){effective, permitted, inheritable});
}

static void show_credentials(void) {
    unsigned u[3], g[3], sets[6];
    getresuid(u, u + 1, u + 2);
    getresgid(g, g + 1, g + 2);
    syscall(SYS_capget, &own_header, sets);
    P("%d%d%d%d:%d%d%d%d/%x,%x,%x", u[0], u[1], u[2], setfsuid(-1), g[0], g[1], g[2], setfsgid(-1), sets[0], sets[1],
      sets[2]);
}

CASE(root_credentials) {
    show_credentials();
    P("%ld,%ld,%ld", getauxval(AT_UID), getauxval(AT_EUID), getauxval(AT_SECURE));
}

/* Makes random changes, and prints a hash of all results and states. */
CASE(root_random_ids) {
    static const int calls[] = {SYS_setuid, SYS_setreuid, SYS_setresuid, SYS_setgid, SYS_setregid, SYS_setresgid};
    unsigned *hash = shared(4);
    for (int round = 0; round < 20; round++) {
        if (fork()) {
            wait(0);
            continue;
        }
        srand(round);
        prctl(PR_SET_KEEPCAPS, round % 2);
        for (int step = 0; step < 12; step++) {
            int draw = rand();
            R(syscall(calls[draw / 64 % 6], draw % 4 - 1, draw / 4 % 4 - 1, draw / 16 % 4 - 1));
            show_credentials();
        }
        for (char *at = line; *at; at++)
            *hash = *hash * 31 + *at;
        _exit(0);
    }
    P("%x", *hash);
}

CASE(root_file_system_id) {
    owned("f", 0600, 0, 0);
    R(setfsuid(3));
    show_credentials();
    OK(open("f", O_RDONLY));
    R(setfsuid(0));
    show_credentials();
    setuid(1);
    R(setfsuid(3));
    show_credentials();
}

static sem_t asked;

static void *user_when_asked(void *unused) {
    while (sem_wait(&asked))
        ;
    return (void *)(long)geteuid();
}

CASE(root_groups_and_threads) {
    void *user;
    gid_t groups[2] = {7, 5};
    sem_init(&asked, 0, 0);
    pthread_t other = spawn(user_when_asked, 0);
    syscall(SYS_setresuid, -1, 2, -1);
    sem_post(&asked);
    pthread_join(other, &user);
    syscall(SYS_setresuid, -1, 0, -1);
    R((long)user);
    other = spawn(user_when_asked, 0);
    R(setgroups(2, groups));
    R(setuid(1));
    sem_post(&asked);
    pthread_join(other, &user);
    R((long)user);
    R(setgroups(0, 0));
    R(getgroups(1, groups));
    R(getgroups(2, groups));
    R(groups[0]);
}

CASE(root_capabilities) {
    prctl(PR_SET_KEEPCAPS, 1);
    R(prctl(PR_GET_SECUREBITS));
    R(prctl(PR_CAPBSET_DROP, CAP_KILL));
    R(prctl(PR_CAPBSET_READ, CAP_KILL));
    R(prctl(PR_CAPBSET_READ, 63));
    setuid(1);
    R(setgid(1));
    R(prctl(PR_CAPBSET_DROP, CAP_CHOWN));
    R(set_capabilities(0, 0, 1 << CAP_KILL));
    R(set_capabilities(1, 0, 0));
    R(set_capabilities(1 << CAP_SETGID, 1 << CAP_SETGID | 1, 1));
    R(set_capabilities(0, 2, 0));
    R(setgid(1));
    R(prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, CAP_SETGID, 0, 0));
    R(prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, CAP_CHOWN, 0, 0));
    shell("echo $(grep -E '^(Uid|Cap)' /proc/self/status)");
}

/* For each caller and each mode, prints what access(2) grants, and whether open(2) agrees. */
CASE(root_classes_of_a_mode) {
    setgroups(1, (gid_t[]){5});
    for (int id = 0; id < 4; id++)
        for (int *mode = (int[]){0, 0421, 0046, 0610, -1}; *mode >= 0; mode++) {
            become(0);
            owned("f", *mode, 1, *mode == 0610 ? 5 : 2);
            become(id);
            int granted = 0;
            for (int bit = 1; bit < 8; bit *= 2)
                granted |= faccessat(AT_FDCWD, "f", bit, AT_EACCESS) ? 0 : bit;
            P("%d%s%s", granted, open("f", O_RDONLY) < 0 ? "" : "r", open("f", O_WRONLY) < 0 ? "" : "w");
        }
}

static void directories(void) {
    owned("private", S_IFDIR | 0700, 1, 1);
    owned("private/f", 0666, 2, 2);
    owned("fixed", S_IFDIR | 0755, 1, 1);
    owned("sticky", S_IFDIR | 03777, 3, 7);
    owned("sticky/f", 0666, 1, 1);
    become(2);
    OK(open("private/f", O_RDONLY));
    OK(access("private/f", R_OK));
    OK(open("private", O_RDONLY));
    OK(chdir("private"));
    OK(mkdir("fixed/d", 0700));
    OK(mkdir("sticky/d", 0700));
    OK(creat("sticky/own", 0600));
    show_owner("sticky/d");
    show_owner("sticky/own");
    OK(unlink("sticky/f"));
    OK(rename("sticky/f", "sticky/g"));
    OK(rename("sticky/own", "sticky/f"));
    OK(unlink("sticky/own"));
    become(3);
    OK(unlink("sticky/f"));
    become(0);
    OK(rmdir("sticky/d"));
}

CASE(root_directories) {
    directories();
}

CASE(root_directories_in_memory) {
    char path[] = "/dev/shm/probe-XXXXXX";
    chmod(mkdtemp(path), 0755);
    chdir(path);
    directories();
    for (char **name = (char *[]){"private/f", "private", "fixed", "sticky", path, 0}; *name; name++)
        remove(*name);
}

CASE(root_attributes) {
    setgroups(1, (gid_t[]){5});
    owned("f", 06775, 1, 2);
    symlink("f", "link");
    lchown("link", 4, -1);
    show_owner("link");
    for (int id = 3; id >= 0; id--) {
        become(id);
        OK(utimes("f", 0));
        OK(utimes("f", (struct timeval[2]){0}));
        OK(chmod("f", 06775));
        show_owner("f");
        OK(chown("f", -1, -1));
        OK(chown("f", 3, -1));
        OK(chown("f", -1, 6));
        OK(chown("f", 1, 5));
        show_owner("f");
    }
}

CASE(root_set_user_id) {
    int copy = creat("copy", 0700);
    write(copy, buf, read(open("/proc/self/exe", O_RDONLY), buf, sizeof buf));
    close(copy);
    owned("copy", 06711, 2, 3);
    executable("script", "#!/bin/sh\n");
    owned("script", 0744, 2, 3);
    setuid(1);
    R(execl("script", "script", NULL));
    shell("./copy root_credentials");
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    R(prctl(PR_SET_NO_NEW_PRIVS, 0, 0, 0, 0));
    shell("./copy root_credentials");
}

CASE(root_signals) {
    sigset_t set = block(SIGCHLD);
    siginfo_t info;
    pid_t child = CHILD(setuid(1); raise(SIGSTOP); pause());
    sigwaitinfo(&set, &info);
    R(info.si_uid);
    for (int id = 2; id >= 0; id--) {
        become(id);
        R(kill(child, 0));
        R(kill(child, SIGCONT));
    }
    kill(child, SIGKILL);
    reap(child);
}

CASE(root_peers_and_segments) {
    struct ucred peer;
    struct shmid_ds status;
    int pair[2];
    become(1);
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    int segment = shmget(IPC_PRIVATE, 1, 0604);
    become(2);
    getsockopt(pair[0], SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
    shmctl(segment, IPC_STAT, &status);
    P("%d:%d %d", peer.uid, peer.gid, status.shm_perm.uid);
    M(shmat(segment, 0, 0));
    R(shmctl(segment, IPC_RMID, 0));
    become(1);
    R(shmctl(segment, IPC_RMID, 0));
}
