/* The probes of `/proc` and `/sys`. Their values differ between machines, so most probes compare a file with the system
 * call that reports the same. `probes.c` includes this file. */
#include <linux/ethtool.h>
#include <sys/sysinfo.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

/* The number after the first occurrence of a label in a text, or -1. */
static long number_after(const char *text, const char *label, int base) {
    char *found = strstr(text, label);
    return found ? strtol(found + strlen(label), 0, base) : -1;
}

static void *sleep_long(void *unused) {
    ms(900);
}

static void *publish_id_and_sleep(void *id) {
    *(volatile pid_t *)id = gettid();
    prctl(PR_SET_NAME, "sleeper");
    ms(900);
}

static int links_of(const char *path) {
    struct stat status;
    return stat(path, &status) ? -1 : status.st_nlink;
}

CASE(auxv_is_that_of_the_start) {
    unsigned long entries[99][2];
    int len = read(open("/proc/self/auxv", O_RDONLY), entries, sizeof entries) / sizeof *entries, equal = 0;
    for (int i = 0; i < len; i++)
        if (*entries[i] == AT_ENTRY || *entries[i] == AT_RANDOM || *entries[i] == AT_EXECFN)
            equal += entries[i][1] == getauxval(*entries[i]);
    P("%d %lu", equal, *entries[len - 1]);
}

CASE(cmdline_and_environ_keep_their_bytes) {
    pid_t child = CHILD(execle("/bin/sleep", "\xff\xfe", "1", NULL, (char *[]){"A=\xc0", 0}));
    ms(100);
    P("%d", !strcmp(proc_text("/proc/%d/cmdline", child), "\xff\xfe"));
    P("%d", !strcmp(proc_text("/proc/%d/environ", child), "A=\xc0"));
    kill(child, SIGKILL);
}

CASE(links_of_a_directory_count_its_subdirectories) {
    R(links_of("/proc/self/task"));
    spawn(sleep_long, 0);
    spawn(sleep_long, 0);
    R(links_of("/proc/self/task"));
    R(links_of("/proc/self/fd"));
    R(links_of("/proc/thread-self/task"));
}

CASE(a_thread_has_an_unlisted_directory) {
    volatile pid_t id = 0;
    spawn(publish_id_and_sleep, (long)&id);
    ms(100);
    P("%.7s", proc_text("/proc/%d/comm", id));
    P("%d", number_after(proc_text("/proc/%d/status", id), "Tgid:", 10) == getpid());
    char command[99];
    sprintf(command, "ls /proc | grep -cx %d", id);
    shell(command);
}

CASE(proc_lists_descriptors_in_order) {
    for (int fd = 120; fd > 90; fd -= 7)
        dup2(1, fd);
    DIR *descriptors = opendir("/proc/self/fd");
    for (struct dirent *entry; entry = readdir(descriptors);)
        if (atoi(entry->d_name) > 90 && atoi(entry->d_name) <= 120)
            P("%s", entry->d_name);
}

CASE(fdinfo_has_the_offset_and_the_flags) {
    int fd = open("f", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    struct stat status;
    write(fd, "abc", 3);
    fstat(fd, &status);
    char *info = proc_text("/proc/self/fdinfo/%d", fd);
    P("%ld %lo", number_after(info, "pos:", 10), number_after(info, "flags:", 8));
    P("%d", number_after(info, "ino:", 10) == status.st_ino);
    R(access("/proc/self/fdinfo/99", F_OK));
}

CASE(status_follows_the_affinity_and_prctl) {
    cpu_set_t second = {2};
    sched_setaffinity(0, sizeof second, &second);
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    char *status = proc_text("/proc/self/status", 0);
    P("%ld %ld", number_after(status, "Cpus_allowed_list:", 10), number_after(status, "NoNewPrivs:", 10));
    P("%s", stat_field(getpid(), 39));
}

CASE(init_and_zombies_hide_their_memory) {
    pid_t child = CHILD();
    ms(100);
    P("%.13s", proc_text("/proc/%d/statm", child));
    P("%d", number_after(proc_text("/proc/%d/status", child), "Gid:", 10) == getgid());
    P("%ld", number_after(proc_text("/proc/%d/status", 1), "Uid:", 10));
    char path[99];
    sprintf(path, "/proc/%d/exe", child);
    R(readlink(path, buf, 99));
    R(readlink("/proc/1/exe", buf, 99));
    R(open("/proc/1/environ", O_RDONLY));
    OK(open("/proc/1/task/1/stat", O_RDONLY));
    OK(syscall(SYS_getpriority, PRIO_PROCESS, 1));
    OK(sched_getscheduler(1));
}

/* The growth of the resident set since a reading, rounded to units of 16 MiB. */
static long resident_growth(long since_kib) {
    return (number_after(proc_text("/proc/self/status", 0), "VmRSS:", 10) - since_kib + 8192) / 16384;
}

CASE(the_resident_set_follows_allocations_but_not_idle_stacks) {
    long start = number_after(proc_text("/proc/self/status", 0), "VmRSS:", 10);
    for (int i = 0; i < 3; i++)
        spawn(sleep_long, 0);
    P("%ld", resident_growth(start));
    char *block = malloc(32 << 20);
    for (int offset = 0; offset < 32 << 20; offset += 4096)
        ((volatile char *)block)[offset] = 1;
    P("%ld", resident_growth(start));
    free(block);
    P("%ld", resident_growth(start));
    struct rusage usage;
    getrusage(RUSAGE_SELF, &usage);
    P("%d", usage.ru_maxrss > 32 << 10);
}

CASE(meminfo_agrees_with_sysinfo) {
    struct sysinfo machine;
    sysinfo(&machine);
    char *text = proc_text("/proc/meminfo", 0);
    P("%d", number_after(text, "MemTotal:", 10) == machine.totalram * machine.mem_unit >> 10);
    P("%ld", number_after(text, "Hugepagesize:", 10));
    shell("grep -cE '^(Active|Inactive|Shmem|Slab|SReclaimable|Dirty|CommitLimit): +[0-9]+ kB$' /proc/meminfo;"
          "grep -cE '^HugePages_Total: +[0-9]+$' /proc/meminfo; grep -cE '^(pswpin|pgpgout|pgfault) ' /proc/vmstat;"
          "head -1 /proc/swaps | wc -w; grep -c ^Pss: /proc/self/smaps_rollup");
}

CASE(sysfs_has_each_processor_and_its_caches) {
    shell("cd /sys/devices/system/cpu; test $(ls -d cpu[0-9]* | wc -l) = $(getconf _NPROCESSORS_CONF); echo $?;"
          "cd cpu0/cache/index0; cat level type;"
          "test $(cat size) = $(($(getconf LEVEL1_DCACHE_SIZE) / 1024))K; echo $?");
}

CASE(sysfs_describes_the_loopback) {
    shell("cd /sys/class/net/lo; cat address flags ifindex mtu operstate type; readlink /proc/net");
}

CASE(the_loopback_has_no_speed) {
    struct ethtool_cmd settings = {ETHTOOL_GSET};
    struct ifreq loopback = {"lo", .ifr_data = (void *)&settings}, unknown = {"none", .ifr_data = (void *)&settings};
    R(ioctl(bound(SOCK_DGRAM), SIOCETHTOOL, &loopback));
    R(ioctl(bound(SOCK_DGRAM), SIOCETHTOOL, &unknown));
}

CASE(proc_lists_unix_sockets) {
    struct sockaddr_un path = {AF_UNIX, "s"}, abstract = {AF_UNIX, "\0a\0b"};
    int listening = socket(AF_UNIX, SOCK_STREAM, 0), pair[2];
    bind(listening, SA(path));
    listen(listening, 1);
    bind(socket(AF_UNIX, SOCK_DGRAM, 0), (void *)&abstract, 6);
    socketpair(AF_UNIX, SOCK_SEQPACKET, 0, pair);
    shell("awk 'NR > 1 { print $4, $5, $6, $8 }' /proc/net/unix | sort");
}

CASE(mountinfo_agrees_with_stat_and_statfs) {
    for (char **point = (char *[]){"/proc", "/sys", "/dev", "/dev/shm", 0}; *point; point++) {
        struct stat own, root;
        struct statfs type;
        char row[99];
        stat(*point, &own);
        stat("/", &root);
        statfs(*point, &type);
        sprintf(row, " %d:%d / %s ", major(own.st_dev), minor(own.st_dev), *point);
        P("%lx %d %d", type.f_type, own.st_dev != root.st_dev, !!strstr(proc_text("/proc/self/mountinfo", 0), row));
    }
}

CASE(a_hole_in_a_memfd_reads_as_zeros) {
    int fd = memfd_create("m", MFD_ALLOW_SEALING), punch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    write(fd, memset(buf, 1, 9000), 9000);
    char *mapped = mmap(0, 9000, PROT_READ, MAP_SHARED, fd, 0);
    R(fallocate(fd, punch, 10, 8190));
    P("%d %d %d %d", mapped[9], mapped[10], mapped[8199], mapped[8200]);
    R(fallocate(fd, punch, 8500, 1 << 20));
    R(lseek(fd, 0, SEEK_END));
    R(fallocate(fd, FALLOC_FL_ZERO_RANGE, 0, 1));
    fcntl(fd, F_ADD_SEALS, F_SEAL_FUTURE_WRITE);
    R(fallocate(fd, punch, 0, 1));
}
