/* The probes of inotify, openat2, `/dev/shm` and the files that every node has. `probes.c` includes this file. */
#include <linux/openat2.h>
#include <locale.h>
#include <sys/inotify.h>

/* Prints the unread events of an instance as WATCH:MASK:NAME, with a star if they have a cookie. */
static void notifications(int instance) {
    int len = read(instance, buf, 4096);
    for (struct inotify_event *event = (void *)buf; (char *)event < buf + len;
         event = (void *)((char *)(event + 1) + event->len))
        P("%d:%x:%s%s", event->wd, event->mask, event->len ? event->name : "", event->cookie ? "*" : "");
}

CASE(inotify_reports_the_life_of_a_file) {
    int instance = inotify_init1(IN_NONBLOCK);
    mkdir("d", 0755);
    R(inotify_add_watch(instance, "d", IN_ALL_EVENTS));
    int fd = file("d/a", 'x', 3);
    write(fd, "y", 1);
    read(fd, buf, 1);
    close(fd);
    R(inotify_add_watch(instance, "d/a", IN_ALL_EVENTS));
    chmod("d/a", 0600);
    rename("d/a", "d/b");
    link("d/b", "d/c");
    unlink("d/b");
    unlink("d/c");
    mkdir("d/e", 0755);
    rmdir("d/e");
    rmdir("d");
    notifications(instance);
}

CASE(inotify_sees_a_shell_and_a_replacement) {
    int instance = inotify_init1(IN_NONBLOCK);
    close(file("settings", 'x', 1));
    inotify_add_watch(instance, ".", IN_CLOSE_WRITE | IN_MOVED_TO);
    inotify_add_watch(instance, "settings", IN_MODIFY | IN_DELETE_SELF);
    polled(instance);
    shell("echo a >settings; echo b >new; mv new settings; echo c >>settings");
    polled(instance);
    notifications(instance);
}

CASE(inotify_checks_its_arguments) {
    int instance = inotify_init1(IN_NONBLOCK), fd = file("f", 'x', 1);
    R(read(instance, buf, 99));
    R(inotify_add_watch(instance, "missing", IN_MODIFY));
    R(inotify_add_watch(instance, "f", IN_MODIFY | IN_ONLYDIR));
    R(inotify_add_watch(fd, "f", IN_MODIFY));
    R(inotify_add_watch(instance, "f", IN_ATTRIB));
    R(inotify_add_watch(instance, "f", IN_MODIFY | IN_ONESHOT | IN_MASK_ADD));
    R(inotify_add_watch(instance, "f", IN_MODIFY | IN_MASK_CREATE));
    write(fd, "y", 1);
    write(fd, "z", 1);
    R(read(instance, buf, 8));
    notifications(instance);
    R(inotify_rm_watch(instance, 1));
}

/* Queues IN_IGNORED for this many different watches. */
static void queue_events(int instance, int number) {
    while (number--)
        inotify_rm_watch(instance, inotify_add_watch(instance, ".", IN_MODIFY));
}

/* Reads all events, which have no names, and prints their number and that of the overflows among them. */
static void count_overflows(int instance) {
    int number = read(instance, buf, 1 << 20) / sizeof(struct inotify_event), overflows = 0;
    for (int index = 0; index < number; index++)
        overflows += ((struct inotify_event *)buf)[index].mask == IN_Q_OVERFLOW;
    P("%d %d", number, overflows);
}

CASE(inotify_queues_one_overflow_at_a_time) {
    int instance = inotify_init1(IN_NONBLOCK);
    queue_events(instance, 16400);
    R(read(instance, buf, 2 * sizeof(struct inotify_event)));
    queue_events(instance, 2);
    count_overflows(instance);
    queue_events(instance, 16400);
    count_overflows(instance);
}

static void open_restricted(int dir, const char *path, long flags, long resolve) {
    OK(syscall(SYS_openat2, dir, path, &(struct open_how){.flags = flags, .resolve = resolve}, sizeof(struct open_how)));
}

CASE(openat2_restricts_lookups) {
    mkdir("top", 0755);
    mkdir("top/sub", 0755);
    close(file("top/file", 'x', 1));
    symlink("../file", "top/sub/relative");
    symlink("/file", "top/sub/absolute");
    int top = open("top", O_RDONLY);
    const char *paths[] = {"sub/../file", "sub/relative", "sub/absolute", "../top/file", "../file", "/file", "file/"};
    for (long *resolve = (long[]){RESOLVE_BENEATH, RESOLVE_IN_ROOT, RESOLVE_NO_SYMLINKS, 0}; *resolve; resolve++)
        for (int index = 0; index < 7; index++)
            open_restricted(top, paths[index], O_RDONLY, *resolve);
    open_restricted(top, "sub/relative", O_PATH | O_NOFOLLOW, RESOLVE_NO_SYMLINKS);
    open_restricted(top, "/proc/self/exe", O_RDONLY, RESOLVE_NO_MAGICLINKS);
    open_restricted(top, "/proc/self/status", O_RDONLY, RESOLVE_NO_MAGICLINKS);
    open_restricted(top, "/proc/self/status", O_RDONLY, RESOLVE_NO_XDEV);
    open_restricted(top, "sub/new", O_WRONLY | O_CREAT, RESOLVE_BENEATH);
    open_restricted(top, "file", O_RDONLY, RESOLVE_BENEATH | RESOLVE_IN_ROOT);
    open_restricted(top, "file", 1L << 40, 0);
}

CASE(openat2_knows_cwd_and_root_as_magic_links) {
    close(file("file", 'x', 1));
    int self = open("/proc/self", O_RDONLY);
    const char *paths[] = {"cwd", "cwd/file", "root"};
    for (long *resolve = (long[]){RESOLVE_NO_MAGICLINKS, RESOLVE_BENEATH, RESOLVE_IN_ROOT, 0}; *resolve; resolve++)
        for (int index = 0; index < 3; index++)
            open_restricted(self, paths[index], O_RDONLY, *resolve);
    open_restricted(self, "cwd", O_RDONLY | O_DIRECTORY, 0);
    open_restricted(self, "cwd/file", O_RDONLY, 0);
}

CASE(shared_memory_is_a_whole_file_system) {
    char directory[] = "/dev/shm/probe-XXXXXX";
    R(chdir(mkdtemp(directory)));
    shell("mkdir -p a/b && echo text >a/b/f && ln -s a/b link && mkfifo a/fifo && cat link/f && mv a c && ls c "
          "&& (echo piped >c/fifo & cat c/fifo) && readlink link && cd c/b && cat ../b/f");
    R(rmdir("c"));
    R(rename("c", "c/b/d"));
    R(open("c/b/f/x", O_RDONLY));
    R(open("link/f", O_RDONLY));
    struct sockaddr_un address = {AF_UNIX, "c/socket"};
    int server = socket(AF_UNIX, SOCK_STREAM, 0);
    R(bind(server, SA(address)));
    listen(server, 1);
    R(connect(socket(AF_UNIX, SOCK_STREAM, 0), SA(address)));
    shell("rm -r c link");
    R(rmdir(directory));
}

CASE(a_node_has_the_usual_files) {
    R(access("/etc/resolv.conf", R_OK));
    R(access("/etc/os-release", R_OK));
    P("%d", !!setlocale(LC_ALL, "C.UTF-8"));
    shell("/lib64/ld-linux-x86-64.so.2 /bin/echo started; ls /usr/bin | grep -cx sh; test -L /bin/sh && echo link");
}

CASE(readlinkat_reads_a_descriptor) {
    symlink("target", "l");
    R(readlinkat(open("l", O_PATH | O_NOFOLLOW), "", buf, 99));
    R(readlinkat(file("f", 0, 0), "", buf, 99));
}

CASE(vmsplice_returns_what_fits) {
    int ends[2];
    pipe(ends);
    R(vmsplice(ends[1], &(struct iovec){mmap(0, 1 << 17, RW, ANON, -1, 0), 1 << 17}, 1, 0));
}

CASE(mmap_validates_flags_on_request) {
    int fd = file("m", 0, 4096);
    M(mmap(0, 4096, RW, MAP_SHARED | 1 << 10, fd, 0));
    M(mmap(0, 4096, RW, MAP_SHARED_VALIDATE | 1 << 10, fd, 0));
}

/* The sum of the numbers that a format finds in the lines of a file. */
static long sum_in(const char *path, const char *format) {
    long sum = 0, number;
    for (FILE *lines = fopen(path, "r"); fgets(buf, 1000, lines);)
        sum += sscanf(buf, format, &number) == 1 ? number : 0;
    return sum;
}

CASE(proc_files_for_metrics) {
    long before = sum_in("/proc/self/io", "wchar: %ld");
    file("f", 'a', 123);
    R(sum_in("/proc/self/io", "wchar: %ld") - before);
    before = sum_in("/proc/self/smaps", "Size: %ld kB");
    mmap(0, 1 << 20, RW, ANON, -1, 0);
    R(sum_in("/proc/self/smaps", "Size: %ld kB") - before);
    pid_t child = CHILD();
    R(sum_in("/proc/thread-self/children", "%ld") == child);
    shell("grep lo: /proc/net/dev | wc -w; head -1 /proc/net/route | wc -w");
}

static int wait_for_byte(int fd, int offset) {
    return fcntl(fd, F_SETLKW, &(struct flock){F_WRLCK, SEEK_SET, offset, 1});
}

/* Whichever process closes the cycle gets the error, and the other gets its lock. */
CASE(record_locks_in_a_cycle) {
    int fd = file("f", 'a', 2), ready[2], status;
    pipe(ready);
    wait_for_byte(fd, 0);
    CHILD(wait_for_byte(fd, 1); write(ready[1], "", 1); _exit(wait_for_byte(fd, 0) ? errno : 0));
    read(ready[0], buf, 1);
    int error = wait_for_byte(fd, 1) ? errno : 0;
    close(fd);
    wait(&status);
    T(error + WEXITSTATUS(status));
}
