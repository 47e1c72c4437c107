/* Each CASE prints one line, which must be the same on Linux and in the simulator. `probe NAME` runs one; `probe` lists
 * all. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <cpuid.h>
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fenv.h>
#include <ifaddrs.h>
#include <linux/futex.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <pwd.h>
#include <sched.h>
#include <semaphore.h>
#include <setjmp.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/times.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/xattr.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

static struct {
    const char *name;
    void (*run)(void);
} cases[400];

static int count;
#define CASE(n)                                                                                                        \
    static void n(void);                                                                                               \
    __attribute__((constructor)) static void add_##n(void) {                                                           \
        cases[count].name = #n;                                                                                        \
        cases[count++].run = n;                                                                                        \
    }                                                                                                                  \
    static void n(void)
static char line[2000], buf[1 << 22];
#define P(...) (snprintf(line + strlen(line), 200, __VA_ARGS__), strcat(line, " "))
/* A result, or the name of its errno; the same with "ok" for any success; a pthread result; a mapping. */
#define R(x)                                                                                                           \
    ({                                                                                                                 \
        long r_ = (x);                                                                                                 \
        r_ < 0 ? P("%s", strerrorname_np(errno)) : P("%ld", r_);                                                       \
        r_;                                                                                                            \
    })
#define OK(x)                                                                                                          \
    ({                                                                                                                 \
        long r_ = (x);                                                                                                 \
        P("%s", r_ < 0 ? strerrorname_np(errno) : "ok");                                                               \
        r_;                                                                                                            \
    })
#define T(x)                                                                                                           \
    ({                                                                                                                 \
        int r_ = (x);                                                                                                  \
        P("%s", r_ ? strerrorname_np(r_) : "ok");                                                                      \
        r_;                                                                                                            \
    })
#define M(x)                                                                                                           \
    ({                                                                                                                 \
        void *p_ = (x);                                                                                                \
        P("%s", p_ == MAP_FAILED ? strerrorname_np(errno) : "ok");                                                     \
        (char *)p_;                                                                                                    \
    })
#define RW (PROT_READ | PROT_WRITE)
#define ANON (MAP_PRIVATE | MAP_ANONYMOUS)
#define SA(a) (struct sockaddr *)&(a), sizeof(a)
typedef struct sockaddr_in in4;

static void ms(int n) {
    usleep(n * 1000);
}

static double now(clockid_t c) {
    struct timespec t;
    clock_gettime(c, &t);
    return t.tv_sec + t.tv_nsec / 1e9;
}

static struct timespec in(clockid_t c, int n) {
    struct timespec t;
    clock_gettime(c, &t);
    long s = t.tv_nsec + n * 1000000L;
    t.tv_sec += s / 1000000000;
    t.tv_nsec = s % 1000000000;
    return t;
}

static in4 at(const char *ip, int port) {
    return (in4){AF_INET, htons(port), {inet_addr(ip)}};
}

static in4 name_of(int s) {
    in4 a;
    socklen_t n = sizeof a;
    getsockname(s, (void *)&a, &n);
    return a;
}

static int bound(int type) {
    int s = socket(AF_INET, type, 0);
    in4 a = at("127.0.0.1", 0);
    bind(s, SA(a));
    return s;
}

static int listener(int backlog) {
    int s = bound(SOCK_STREAM);
    listen(s, backlog);
    return s;
}

static int dial(int l, int flags) {
    int s = socket(AF_INET, SOCK_STREAM | flags, 0);
    in4 a = name_of(l);
    connect(s, SA(a));
    return s;
}

static void tcp(int s[2]) {
    int l = listener(4);
    s[0] = dial(l, 0);
    s[1] = accept(l, 0, 0);
    close(l);
}

static void udp(int s[2]) {
    s[0] = bound(SOCK_DGRAM);
    s[1] = bound(SOCK_DGRAM);
    in4 a = name_of(s[1]);
    connect(s[0], SA(a));
}

static int opt(int s, int level, int name, int v) {
    return setsockopt(s, level, name, &v, sizeof v);
}

static int get(int s, int level, int name) {
    int v = 0;
    socklen_t n = sizeof v;
    return getsockopt(s, level, name, &v, &n) ? -1 : v;
}

static int watch(int fd, int events) {
    int e = epoll_create1(0);
    epoll_ctl(e, EPOLL_CTL_ADD, fd, &(struct epoll_event){events});
    return e;
}

static void events(int e) {
    struct epoll_event v = {0};
    epoll_wait(e, &v, 1, 30);
    P("%#x", v.events);
}

static void polled(int fd) {
    struct pollfd p = {fd, POLLIN | POLLOUT | POLLRDHUP};
    poll(&p, 1, 0);
    P("%#x", p.revents);
}

static int file(const char *name, int c, int len) {
    int f = open(name, O_RDWR | O_CREAT | O_TRUNC, 0644);
    memset(buf, c, len);
    write(f, buf, len);
    lseek(f, 0, SEEK_SET);
    return f;
}

static pthread_t spawn(void *(*f)(void *), long arg) {
    pthread_t t;
    pthread_create(&t, 0, f, (void *)arg);
    return t;
}

static int joined(pthread_t t) {
    struct timespec d = in(CLOCK_REALTIME, 1500);
    return pthread_timedjoin_np(t, 0, &d);
}

static void handle(int s, void *f, int flags) {
    sigaction(s, &(struct sigaction){.sa_sigaction = f, .sa_flags = flags | SA_SIGINFO}, 0);
}

static sigset_t block(int s) {
    sigset_t m;
    sigemptyset(&m);
    sigaddset(&m, s);
    pthread_sigmask(SIG_BLOCK, &m, 0);
    return m;
}

static volatile int hits;

static void hit(int s) {
    hits++;
}

static void done(void) {
    strcat(line, "\n");
    write(1, line, strlen(line));
    _exit(0);
}

int main(int n, char **v) {
    for (int i = 0; i < count; i++)
        if (n < 2)
            puts(cases[i].name);
        else if (!strcmp(v[1], cases[i].name)) {
            strcpy(line, "= ");
            cases[i].run();
            done();
        }
    return n > 1;
}
