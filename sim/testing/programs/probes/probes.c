#include "probe.h"

CASE(epoll_et_eventfd) {
    int f = eventfd(0, 0), e = watch(f, EPOLLIN | EPOLLET);
    for (int i = 0; i < 2; i++) {
        eventfd_write(f, 1);
        events(e);
    }
    events(e);
}

CASE(epoll_et_partial_read) {
    int s[2];
    tcp(s);
    int e = watch(s[1], EPOLLIN | EPOLLET);
    write(s[0], "abcd", 4);
    events(e);
    read(s[1], buf, 2);
    events(e);
    write(s[0], "e", 1);
    events(e);
}

CASE(epoll_et_mod) {
    int s[2];
    tcp(s);
    int e = watch(s[1], EPOLLOUT | EPOLLET);
    events(e);
    events(e);
    epoll_ctl(e, EPOLL_CTL_MOD, s[1], &(struct epoll_event){EPOLLOUT | EPOLLET});
    events(e);
}

CASE(epoll_oneshot) {
    int p[2];
    pipe(p);
    int e = watch(p[0], EPOLLIN | EPOLLONESHOT);
    write(p[1], "a", 1);
    events(e);
    write(p[1], "a", 1);
    events(e);
    close(p[1]);
    events(e);
    epoll_ctl(e, EPOLL_CTL_MOD, p[0], &(struct epoll_event){EPOLLIN | EPOLLONESHOT});
    events(e);
}

CASE(epoll_udp_out_edge) {
    int s[2];
    udp(s);
    int e = watch(s[0], EPOLLOUT | EPOLLET);
    events(e);
    write(s[0], "a", 1);
    events(e);
    events(e);
}

CASE(epoll_dup_close) {
    int p[2];
    pipe(p);
    int e = watch(p[0], EPOLLIN), d = dup(p[0]);
    close(p[0]);
    write(p[1], "a", 1);
    events(e);
    close(d);
    events(e);
}

CASE(epoll_err_pair) {
    int s[2];
    socketpair(AF_UNIX, SOCK_STREAM, 0, s);
    int e = watch(s[0], EPOLLIN | EPOLLOUT | EPOLLRDHUP);
    write(s[0], "a", 1);
    close(s[1]);
    events(e);
    R(read(s[0], buf, 1));
    R(read(s[0], buf, 1));
}

CASE(epoll_exclusive_mod) {
    int f = eventfd(0, 0), e = watch(f, EPOLLIN | EPOLLEXCLUSIVE);
    R(epoll_ctl(e, EPOLL_CTL_MOD, f, &(struct epoll_event){EPOLLIN}));
}

CASE(eventfd_sizes) {
    int f = eventfd(0, EFD_NONBLOCK);
    uint64_t v[2] = {1, 1};
    R(write(f, v, 16));
    R(write(f, v, 4));
    R(write(f, v, 8));
    R(read(f, v, 16));
    R(read(f, v, 8));
}

CASE(shutdown_connecting) {
    int l = listener(0);
    dial(l, 0);
    int s = dial(l, SOCK_NONBLOCK);
    ms(20);
    polled(s);
    R(shutdown(s, SHUT_RDWR));
    polled(s);
    R(get(s, SOL_SOCKET, SO_ERROR));
}

CASE(listener_closed_pending) {
    int l = listener(4), s = dial(l, 0);
    ms(5);
    close(l);
    ms(20);
    polled(s);
    R(read(s, buf, 1));
    R(read(s, buf, 1));
}

CASE(udp_shutdown_reconnect) {
    int s[2];
    udp(s);
    R(shutdown(s[0], SHUT_RDWR));
    in4 a = name_of(s[1]);
    R(connect(s[0], SA(a)));
    R(send(s[0], "a", 1, MSG_NOSIGNAL));
    polled(s[0]);
    R(recv(s[0], buf, 1, MSG_DONTWAIT));
}

static void *blocked_recv(void *s) {
    R(recv((long)s, buf, 9, 0));
    return 0;
}

CASE(udp_shutdown_wakes_recv) {
    int s = bound(SOCK_DGRAM);
    pthread_t t = spawn(blocked_recv, s);
    ms(50);
    shutdown(s, SHUT_RDWR);
    T(joined(t));
}

static void *blocked_accept(void *s) {
    OK(accept((long)s, 0, 0));
    return 0;
}

CASE(shutdown_wakes_accept) {
    int l = listener(1);
    pthread_t t = spawn(blocked_accept, l);
    ms(50);
    shutdown(l, SHUT_RDWR);
    T(joined(t));
}

CASE(waitall_closed_pair) {
    int s[2];
    socketpair(AF_UNIX, SOCK_STREAM, 0, s);
    write(s[1], "ab", 2);
    close(s[1]);
    R(recv(s[0], buf, 9, MSG_WAITALL | MSG_NOSIGNAL));
    R(recv(s[0], buf, 9, MSG_WAITALL));
}

static void *two_halves(void *s) {
    write((long)s, "ab", 2);
    ms(100);
    write((long)s, "cd", 2);
    return 0;
}

CASE(peek_waitall) {
    int s[2];
    tcp(s);
    spawn(two_halves, s[0]);
    R(recv(s[1], buf, 4, MSG_PEEK | MSG_WAITALL));
}

CASE(udp_msg_more) {
    int s[2];
    udp(s);
    send(s[0], "head", 4, MSG_MORE);
    send(s[0], "body", 4, 0);
    ms(10);
    R(recv(s[1], buf, 99, 0));
}

CASE(udp_unspec) {
    int s[2];
    udp(s);
    struct sockaddr u = {AF_UNSPEC};
    R(connect(s[0], SA(u)));
    R(send(s[0], "a", 1, 0));
}

CASE(udp_second_loopback) {
    int a = bound(SOCK_DGRAM), b = socket(AF_INET, SOCK_DGRAM, 0);
    in4 to = at("127.0.0.2", 7001);
    R(bind(b, SA(to)));
    R(sendto(a, "a", 1, 0, SA(to)));
    ms(10);
    R(recv(b, buf, 9, MSG_DONTWAIT));
}

CASE(udp_three_loopbacks_one_port) {
    int s[3];
    char ip[] = "127.0.0.1";
    for (int i = 0; i < 3; i++) {
        ip[8] = '1' + i;
        in4 a = at(ip, 7002);
        s[i] = socket(AF_INET, SOCK_DGRAM, 0);
        R(bind(s[i], SA(a)));
    }
    in4 to = at("127.0.0.3", 7002);
    sendto(s[1], "a", 1, 0, SA(to));
    ms(10);
    for (int i = 0; i < 3; i++)
        R(recv(s[i], buf, 9, MSG_DONTWAIT));
}

CASE(tcp_second_loopback) {
    int l = socket(AF_INET, SOCK_STREAM, 0);
    in4 a = at("127.0.0.2", 7003);
    R(bind(l, SA(a)));
    listen(l, 1);
    int s = socket(AF_INET, SOCK_STREAM, 0);
    R(connect(s, SA(a)));
    a = at("127.0.0.1", 7003);
    R(connect(socket(AF_INET, SOCK_STREAM, 0), SA(a)));
}

CASE(udp_refused) {
    int s[2];
    udp(s);
    close(s[1]);
    R(write(s[0], "a", 1));
    ms(10);
    polled(s[0]);
    R(write(s[0], "a", 1));
    R(write(s[0], "a", 1));
}

CASE(udp_empty_and_trunc) {
    int s[2];
    udp(s);
    send(s[0], "", 0, 0);
    send(s[0], "abcd", 4, 0);
    ms(10);
    polled(s[1]);
    R(recv(s[1], buf, 9, 0));
    R(recv(s[1], 0, 0, MSG_PEEK | MSG_TRUNC));
    R(recv(s[1], buf, 2, 0));
}

CASE(udp_broadcast) {
    int a = socket(AF_INET, SOCK_DGRAM, 0), b = socket(AF_INET, SOCK_DGRAM, 0);
    in4 any = at("0.0.0.0", 7004), to = at("127.255.255.255", 7004);
    bind(b, SA(any));
    R(sendto(a, "a", 1, 0, SA(to)));
    opt(a, SOL_SOCKET, SO_BROADCAST, 1);
    R(sendto(a, "a", 1, 0, SA(to)));
}

CASE(accept_emfile_keeps_connection) {
    int l = listener(4), c = dial(l, 0);
    fcntl(l, F_SETFL, O_NONBLOCK);
    ms(5);
    struct rlimit r;
    getrlimit(RLIMIT_NOFILE, &r);
    r.rlim_cur = 16;
    setrlimit(RLIMIT_NOFILE, &r);
    int last, d;
    while ((d = dup(l)) >= 0)
        last = d;
    OK(accept(l, 0, 0));
    close(last);
    OK(accept(l, 0, 0));
    ms(5);
    R(recv(c, buf, 1, MSG_DONTWAIT));
}

CASE(reuseport_spreads) {
    int l[2], got[2] = {0};
    for (int i = 0; i < 2; i++) {
        l[i] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
        opt(l[i], SOL_SOCKET, SO_REUSEPORT, 1);
        in4 a = at("127.0.0.1", 7005);
        R(bind(l[i], SA(a)));
        listen(l[i], 64);
    }
    for (int i = 0; i < 40; i++)
        dial(l[0], 0);
    ms(10);
    for (int i = 0; i < 2; i++)
        while (accept(l[i], 0, 0) >= 0)
            got[i]++;
    P("both=%d all=%d", got[0] && got[1], got[0] + got[1]);
}

static void *fill(void *s) {
    R(write((long)s >> 32, buf, (int)(long)s));
    return 0;
}

CASE(pair_takes_100k) {
    int s[2];
    socketpair(AF_UNIX, SOCK_STREAM, 0, s);
    T(joined(spawn(fill, (long)s[0] << 32 | 100000)));
}

CASE(pair_options) {
    int s[2];
    socketpair(AF_UNIX, SOCK_STREAM, 0, s);
    R(get(s[0], SOL_SOCKET, SO_TYPE));
    OK(opt(s[0], SOL_SOCKET, SO_SNDBUF, 65536));
    OK(get(s[0], SOL_SOCKET, SO_RCVBUF));
}

CASE(opt_rcvlowat) {
    int s[2];
    tcp(s);
    R(get(s[0], SOL_SOCKET, SO_RCVLOWAT));
}

CASE(opt_tcp_info) {
    int s[2];
    tcp(s);
    struct tcp_info i;
    socklen_t n = sizeof i;
    R(getsockopt(s[0], IPPROTO_TCP, TCP_INFO, &i, &n));
    P("%d", i.tcpi_state);
}

CASE(opt_quickack) {
    int s[2];
    tcp(s);
    R(opt(s[0], IPPROTO_TCP, TCP_QUICKACK, 1));
}

CASE(opt_defer_accept) {
    R(opt(listener(1), IPPROTO_TCP, TCP_DEFER_ACCEPT, 1));
}

CASE(opt_linger2) {
    int s = socket(AF_INET, SOCK_STREAM, 0);
    R(get(s, IPPROTO_TCP, TCP_LINGER2));
    int seconds[] = {7, 121, -5, 0};
    for (int i = 0; i < 4; i++) {
        OK(opt(s, IPPROTO_TCP, TCP_LINGER2, seconds[i]));
        P("%d", get(s, IPPROTO_TCP, TCP_LINGER2));
    }
}

CASE(opt_bind_no_port) {
    R(opt(socket(AF_INET, SOCK_STREAM, 0), IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1));
}

CASE(opt_outq) {
    int s[2], n;
    tcp(s);
    R(ioctl(s[0], SIOCOUTQ, &n));
}

CASE(call_recvmmsg) {
    int s[2];
    udp(s);
    write(s[0], "a", 1);
    struct iovec v = {buf, 9};
    struct mmsghdr m = {{.msg_iov = &v, .msg_iovlen = 1}};
    R(recvmmsg(s[1], &m, 1, 0, 0));
}

CASE(sendfile_to_socket) {
    int s[2];
    tcp(s);
    R(sendfile(s[0], file("f", 'a', 100), 0, 100));
}

CASE(interfaces) {
    struct ifaddrs *a;
    R(getifaddrs(&a));
}

CASE(resolve_localhost) {
    struct addrinfo h = {.ai_flags = AI_ADDRCONFIG, .ai_family = AF_INET, .ai_socktype = SOCK_STREAM}, *r;
    h.ai_flags = 0;
    P("%d", getaddrinfo("localhost", "80", &h, &r));
    h.ai_family = AF_UNSPEC;
    P("%d", getaddrinfo("localhost", "80", &h, &r));
}

CASE(own_user) {
    P("%d", !!getpwuid(getuid()));
}

CASE(dev_stdout) {
    OK(open("/dev/stdout", O_WRONLY));
    OK(open("/dev/stderr", O_WRONLY));
}

CASE(dev_shm) {
    OK(shm_open("/probe-shm", O_RDWR | O_CREAT, 0600));
    shm_unlink("/probe-shm");
}

CASE(main_stack_bounds) {
    pthread_attr_t a;
    T(pthread_getattr_np(pthread_self(), &a));
}

CASE(processors_agree) {
    cpu_set_t s;
    sched_getaffinity(0, sizeof s, &s);
    P("%d %d", sysconf(_SC_NPROCESSORS_ONLN) == CPU_COUNT(&s), sysconf(_SC_NPROCESSORS_CONF) >= CPU_COUNT(&s));
}

CASE(auxv_ids) {
    P("%d %d", getauxval(AT_UID) == getuid(), getauxval(AT_PLATFORM) != 0);
}

CASE(name_not_utf8) {
    OK(open("caf\xe9", O_WRONLY | O_CREAT, 0644));
    R(access("no\xff", F_OK));
}

CASE(record_locks) {
    int a = file("f", 'a', 10), b = open("f", O_RDWR);
    struct flock w = {F_WRLCK, SEEK_SET, 0, 5}, q = w;
    R(fcntl(a, F_SETLK, &w));
    R(fcntl(b, F_SETLK, &w));
    R(fcntl(b, F_OFD_SETLK, &w));
    close(dup(a));
    R(fcntl(b, F_OFD_SETLK, &w));
    R(fcntl(a, F_GETLK, &q));
    P("%d %d", q.l_type, q.l_pid);
    R(flock(a, LOCK_EX | LOCK_NB));
    R(flock(b, LOCK_SH | LOCK_NB));
}

CASE(sparse_terabyte) {
    int f = file("f", 'a', 1);
    R(pwrite(f, "a", 1, 1L << 40));
    struct stat s;
    fstat(f, &s);
    P("%ld small=%d", s.st_size, s.st_blocks < 1000);
    R(fsync(f));
}

CASE(sparse_seek_data) {
    int f = file("f", 'a', 0);
    pwrite(f, "a", 1, 1L << 40);
    R(lseek(f, 0, SEEK_DATA));
}

CASE(limit_file_size) {
    signal(SIGXFSZ, SIG_IGN);
    int f = file("f", 'a', 0);
    R(setrlimit(RLIMIT_FSIZE, &(struct rlimit){1000, 1000}));
    R(write(f, buf, 3000));
    R(write(f, buf, 1));
}

CASE(priority_reads_back) {
    R(setpriority(PRIO_PROCESS, 0, 15));
    P("%d", getpriority(PRIO_PROCESS, 0));
}

CASE(chown_to_root) {
    R(fchown(file("f", 'a', 1), 0, 0));
}

CASE(call_pwritev2) {
    R(pwritev2(file("f", 'a', 1), &(struct iovec){"ab", 2}, 1, 0, RWF_DSYNC));
}

CASE(call_times) {
    struct tms t;
    OK(times(&t));
}

CASE(call_thread_attr_sched) {
    pthread_attr_t a;
    pthread_attr_init(&a);
    T(pthread_attr_setschedparam(&a, &(struct sched_param){0}));
}

CASE(call_getresuid) {
    uid_t a, b, c;
    R(getresuid(&a, &b, &c));
}

CASE(call_mincore) {
    unsigned char v;
    R(mincore(mmap(0, 4096, RW, ANON, -1, 0), 4096, &v));
}

CASE(call_memfd) {
    OK(memfd_create("m", 0));
}

CASE(call_alarm) {
    signal(SIGALRM, hit);
    alarm(1);
    pause();
    P("%d", hits);
}

CASE(call_ioprio) {
    OK(syscall(SYS_ioprio_get, 1, 0));
}

CASE(call_unknown_number) {
    R(syscall(1000));
}

CASE(mmap_errors) {
    int f = file("f", 'a', 4096), p[2];
    pipe(p);
    char *a = mmap(0, 8192, RW, ANON, -1, 0);
    munmap(a + 4096, 4096);
    R(munmap(a, 0));
    R(syscall(SYS_mprotect, a + 1, 1, RW));
    R(mprotect(a, 8192, PROT_READ));
    M(mmap(0, 4096, RW, MAP_SHARED, open("f", O_RDONLY), 0));
    M(mmap(0, 4096, PROT_READ, MAP_SHARED, p[0], 0));
    M(mmap(a, 4096, RW, ANON | MAP_FIXED_NOREPLACE, -1, 0));
    M(mmap(0, -4096L, RW, ANON, -1, 0));
    M(mmap(0, 4096, RW, MAP_SHARED_VALIDATE | MAP_SYNC, f, 0));
}

CASE(mmap_no_type) {
    M(mmap(0, 4096, RW, MAP_ANONYMOUS, -1, 0));
    M(mmap(0, 4096, RW, 0, file("f", 'a', 4096), 0));
}

CASE(dontneed_private_file) {
    char *a = mmap(0, 8192, PROT_READ, MAP_PRIVATE, file("f", 'a', 8192), 0);
    P("%d", a[5]);
    R(madvise(a, 8192, MADV_DONTNEED));
    P("%d", a[5]);
}

CASE(dontneed_shared_file) {
    char *a = mmap(0, 8192, RW, MAP_SHARED, file("f", 'a', 8192), 0);
    a[5] = 'b';
    R(madvise(a, 8192, MADV_DONTNEED));
    P("%d", a[5]);
}

static const char table[1 << 16] __attribute__((aligned(4096))) = {[5000] = 7};

CASE(dontneed_own_data) {
    R(madvise((void *)table, 16384, MADV_DONTNEED));
    P("%d", ((volatile char *)table)[5000]);
}

CASE(private_map_sees_append) {
    int f = file("f", 'a', 4096);
    char *a = mmap(0, 1 << 20, PROT_READ, MAP_PRIVATE, f, 0);
    pwrite(f, "b", 1, 8192);
    P("%d", a[8192]);
}

static sigjmp_buf back;

static void jump(int s) {
    siglongjmp(back, s);
}

CASE(private_map_beyond_end) {
    volatile char *a = mmap(0, 16384, PROT_READ, MAP_PRIVATE, file("f", 'a', 100), 0);
    signal(SIGBUS, jump);
    int s = sigsetjmp(back, 1);
    if (!s)
        P("read %d", a[9000]);
    else
        P("signal %d", s);
}

CASE(shared_map_grows) {
    int f = file("f", 'a', 4096);
    char *a = mmap(0, 4096, RW, MAP_SHARED, f, 0);
    a[1] = 'x';
    ftruncate(f, 16384);
    a = M(mremap(a, 4096, 16384, MREMAP_MAYMOVE));
    a[1] = 'y';
    a[9000] = 'b';
    pread(f, buf, 16384, 0);
    P("%c%c", buf[1], buf[9000]);
}

CASE(mmap_hint) {
    char *a = mmap(0, 1 << 24, RW, ANON, -1, 0);
    munmap(a, 1 << 24);
    P("%d", mmap(a + (1 << 22), 4096, RW, ANON, -1, 0) == a + (1 << 22));
}

CASE(reserve_64g) {
    M(mmap(0, 64L << 30, PROT_NONE, ANON | MAP_NORESERVE, -1, 0));
}

CASE(map_file_1t) {
    M(mmap(0, 1L << 40, PROT_READ, MAP_SHARED, file("f", 'a', 4096), 0));
}

static void *idle(void *_) {
    ms(300);
    return 0;
}

CASE(threads_600) {
    pthread_t t;
    int r = 0, n = 0;
    while (n < 600 && !(r = pthread_create(&t, 0, idle, 0)))
        n++;
    P("%d", n);
    T(r);
}

static char *guard;

static void unprotect(int s, siginfo_t *i) {
    hits++;
    mprotect(guard, 4096, RW);
}

CASE(segv_handler_repairs) {
    guard = mmap(0, 4096, PROT_NONE, ANON, -1, 0);
    handle(SIGSEGV, unprotect, 0);
    *(volatile char *)guard = 1;
    P("%d", hits);
}

static char other_stack[65536];

static void where(int s) {
    char c;
    stack_t now;
    sigaltstack(0, &now);
    P("on=%d flags=%d", &c > other_stack && &c < other_stack + sizeof other_stack, now.ss_flags);
}

CASE(altstack) {
    R(sigaltstack(&(stack_t){other_stack, 0, sizeof other_stack}, 0));
    handle(SIGUSR1, where, SA_ONSTACK);
    raise(SIGUSR1);
}

static void fpregs(int s, siginfo_t *i, ucontext_t *c) {
    P("%d", c->uc_mcontext.fpregs != 0);
}

CASE(context_has_fpregs) {
    handle(SIGUSR1, fpregs, 0);
    raise(SIGUSR1);
}

static void round_down(int s) {
    fesetround(FE_DOWNWARD);
}

static void *round_zero(void *_) {
    fesetround(FE_TOWARDZERO);
    ms(5);
    return 0;
}

CASE(rounding_survives) {
    fesetround(FE_UPWARD);
    signal(SIGUSR1, round_down);
    raise(SIGUSR1);
    joined(spawn(round_zero, 0));
    P("%#x %#x", fegetround(), __builtin_ia32_stmxcsr() & 0xffc0);
}

static void clobber(int s) {
    asm volatile("vzeroall");
}

CASE(ymm_survives) {
    signal(SIGUSR1, clobber);
    uint64_t a[4] = {1, 2, 3, 4}, b[4];
    long n = SYS_kill, pid = getpid();
    asm volatile("vmovdqu %2, %%ymm5; syscall; vmovdqu %%ymm5, %0"
                 : "=m"(b), "+a"(n)
                 : "m"(a), "D"(pid), "S"(SIGUSR1)
                 : "rcx", "r11", "memory");
    P("%d %d", (int)b[0], (int)b[3]);
}

CASE(realtime_signals_queue) {
    sigset_t m = block(SIGRTMIN);
    signal(SIGRTMIN, hit);
    for (int i = 0; i < 3; i++)
        raise(SIGRTMIN);
    pthread_sigmask(SIG_UNBLOCK, &m, 0);
    P("%d", hits);
}

CASE(ppoll_zero_unblocks) {
    block(SIGUSR1);
    signal(SIGUSR1, hit);
    raise(SIGUSR1);
    sigset_t none;
    sigemptyset(&none);
    R(ppoll(0, 0, &(struct timespec){0}, &none));
    P("%d", hits);
}

static void *interrupter(void *t) {
    ms(50);
    pthread_kill((pthread_t)t, SIGUSR1);
    return 0;
}

CASE(eintr_rules) {
    int p[2];
    pipe(p);
    handle(SIGUSR1, hit, 0);
    spawn(interrupter, pthread_self());
    R(read(p[0], buf, 1));
    handle(SIGUSR1, hit, SA_RESTART);
    spawn(interrupter, pthread_self());
    R(poll(0, 0, 3000));
    spawn(interrupter, pthread_self());
    struct timespec left;
    R(nanosleep(&(struct timespec){5}, &left));
    P("%ld", left.tv_sec);
}

static void *in_read(void *_) {
    int p[2];
    pipe(p);
    read(p[0], buf, 1);
    return 0;
}

CASE(cancel_in_read) {
    pthread_t t = spawn(in_read, 0);
    ms(30);
    pthread_cancel(t);
    T(joined(t));
}

static void *in_sleep(void *_) {
    sleep(100);
    return 0;
}

CASE(cancel_in_sleep) {
    pthread_t t = spawn(in_sleep, 0);
    ms(30);
    pthread_cancel(t);
    T(joined(t));
}

static pthread_mutex_t robust;

static void *die_holding(void *_) {
    pthread_mutex_lock(&robust);
    return 0;
}

CASE(robust_mutex) {
    pthread_mutexattr_t a;
    pthread_mutexattr_init(&a);
    pthread_mutexattr_setrobust(&a, PTHREAD_MUTEX_ROBUST);
    T(pthread_mutex_init(&robust, &a));
    joined(spawn(die_holding, 0));
    T(pthread_mutex_trylock(&robust));
}

CASE(inherit_mutex_init) {
    pthread_mutex_t m;
    pthread_mutexattr_t a;
    pthread_mutexattr_init(&a);
    pthread_mutexattr_setprotocol(&a, PTHREAD_PRIO_INHERIT);
    T(pthread_mutex_init(&m, &a));
}

static void *outlive(void *_) {
    ms(50);
    P("alive");
    done();
    return 0;
}

CASE(main_thread_exits_first) {
    spawn(outlive, 0);
    pthread_exit(0);
}

static int word;

static void *sleeper(void *_) {
    syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, 0);
    return 0;
}

CASE(futex_counts) {
    for (int i = 0; i < 4; i++)
        spawn(sleeper, 0);
    ms(300);
    R(syscall(SYS_futex, &word, FUTEX_WAKE_PRIVATE, 2));
    R(syscall(SYS_futex, &word, FUTEX_WAKE_PRIVATE, 99));
    R(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 1, 0));
}

CASE(cpu_clock_of_thread) {
    clockid_t c;
    struct timespec t;
    T(pthread_getcpuclockid(pthread_self(), &c));
    R(clock_gettime(c, &t));
    T(clock_getcpuclockid(0, &c));
}

CASE(cond_clockwait) {
    pthread_cond_t c = PTHREAD_COND_INITIALIZER;
    pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&m);
    for (int k = 0; k < 2; k++) {
        double a = now(CLOCK_MONOTONIC);
        struct timespec d = in(k, 200);
        T(pthread_cond_clockwait(&c, &m, k, &d));
        a = now(CLOCK_MONOTONIC) - a;
        P("%d", a >= 0.2 && a < 1);
    }
}

CASE(clocks_in_order) {
    int bad = 0;
    for (int i = 0; i < 3000; i++) {
        struct timespec a, b;
        clock_gettime(CLOCK_MONOTONIC, &a);
        syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &b);
        bad += b.tv_sec * 1000000000 + b.tv_nsec < a.tv_sec * 1000000000 + a.tv_nsec;
    }
    P("%d", bad);
}

CASE(spin_on_clock) {
    double a = now(CLOCK_MONOTONIC);
    while (now(CLOCK_MONOTONIC) < a + 0.02)
        ;
    P("ended");
}

static volatile int flag;

static void *set_flag(void *_) {
    ms(10);
    flag = 1;
    return 0;
}

CASE(spin_with_yield) {
    spawn(set_flag, 0);
    while (!flag)
        sched_yield();
    P("ended");
}

CASE(spin_on_rdtsc) {
    uint64_t a = __builtin_ia32_rdtsc();
    unsigned c;
    while (__builtin_ia32_rdtscp(&c) < a + (1 << 22))
        ;
    P("ended");
}

static pthread_spinlock_t spin;

static void *hold_spin(void *_) {
    for (int i = 0; i < 300; i++) {
        pthread_spin_lock(&spin);
        now(CLOCK_REALTIME);
        hits++;
        pthread_spin_unlock(&spin);
    }
    return 0;
}

CASE(spin_lock_around_clock) {
    pthread_spin_init(&spin, 0);
    pthread_t a = spawn(hold_spin, 0), b = spawn(hold_spin, 0);
    pthread_join(a, 0);
    pthread_join(b, 0);
    P("%d", hits);
}

CASE(timerfd_overruns) {
    int f = timerfd_create(CLOCK_MONOTONIC, 0);
    struct itimerspec s = {{1}, in(CLOCK_MONOTONIC, 0)};
    s.it_value.tv_sec -= 10;
    timerfd_settime(f, TFD_TIMER_ABSTIME, &s, 0);
    uint64_t n;
    read(f, &n, 8);
    P("%lu", n);
}

static ucontext_t first, second;

static void coroutine(void) {
    ms(1);
    P("in");
}

CASE(swap_context) {
    getcontext(&second);
    second.uc_stack = (stack_t){malloc(65536), 0, 65536};
    second.uc_link = &first;
    makecontext(&second, coroutine, 0);
    R(swapcontext(&first, &second));
}

static void small_call(void) {
    syscall(SYS_getpid);
    getppid();
}

CASE(call_on_small_stack) {
    char *a = mmap(0, 8192, RW, ANON, -1, 0);
    mprotect(a, 4096, PROT_NONE);
    small_call();
    getcontext(&second);
    second.uc_stack = (stack_t){a + 4096, 0, 2048};
    second.uc_link = &first;
    makecontext(&second, small_call, 0);
    R(swapcontext(&first, &second));
}

CASE(dlopen_own_copy) {
    int from = open("/proc/self/exe", O_RDONLY), to = open("copy.so", O_WRONLY | O_CREAT, 0755), n;
    while ((n = read(from, buf, 65536)) > 0)
        write(to, buf, n);
    close(to);
    dlopen("./copy.so", RTLD_NOW);
    P("%s", strstr(dlerror(), "No such file") ? "not found" : "found");
}

CASE(udp_reuseaddr) {
    in4 a = at("0.0.0.0", 7006);
    for (int i = 0; i < 2; i++) {
        int s = socket(AF_INET, SOCK_DGRAM, 0);
        R(opt(s, SOL_SOCKET, SO_REUSEADDR, 1));
        R(bind(s, SA(a)));
    }
}

CASE(tcp_two_loopbacks_one_port) {
    char ip[] = "127.1.1.1";
    for (int i = 0; i < 2; i++) {
        ip[8] = '1' + i;
        in4 a = at(ip, 7007);
        int s = socket(AF_INET, SOCK_STREAM, 0);
        R(bind(s, SA(a)));
        R(listen(s, 1));
    }
}

CASE(tcp_port_in_use) {
    in4 a = at("127.0.0.1", 7008);
    for (int i = 0; i < 2; i++) {
        int s = socket(AF_INET, SOCK_STREAM, 0);
        opt(s, SOL_SOCKET, SO_REUSEADDR, 1);
        R(bind(s, SA(a)));
        if (!i)
            listen(s, 1);
    }
}

CASE(timerfd_past_and_left) {
    int f = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK);
    struct itimerspec s = {{0}, {0, 1}};
    timerfd_settime(f, TFD_TIMER_ABSTIME, &s, 0);
    ms(5);
    timerfd_gettime(f, &s);
    uint64_t n = 0;
    R(read(f, &n, 8));
    P("%lu left=%ld", n, s.it_value.tv_nsec);
    R(read(f, &n, 8));
}

CASE(tcp_ports_come_back) {
    int l = listener(8), bad = 0;
    in4 a = name_of(l);
    for (int i = 0; i < 15000 && !bad; i++) {
        int s = socket(AF_INET, SOCK_STREAM, 0);
        opt(s, IPPROTO_TCP, TCP_NODELAY, 1);
        if (connect(s, SA(a)))
            bad = errno;
        else {
            int c = accept(l, 0, 0);
            setsockopt(s, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, 8);
            close(s);
            close(c);
        }
    }
    T(bad);
}

/* Unix sockets and dual-stack listeners. */

static struct sockaddr_un local = {AF_UNIX, "socket"};

static int local_listener(int backlog) {
    int l = socket(AF_UNIX, SOCK_STREAM, 0);
    bind(l, SA(local));
    listen(l, backlog);
    return l;
}

CASE(unix_file_without_listener) {
    close(local_listener(1));
    R(connect(socket(AF_UNIX, SOCK_STREAM, 0), SA(local)));
}

CASE(unix_full_backlog) {
    int s;
    local_listener(2);
    for (int i = 0; i < 4; i++)
        R(connect(s = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0), SA(local)));
    polled(s);
    R(get(s, SOL_SOCKET, SO_ERROR));
    R(write(s, "a", 1));
}

CASE(unix_listener_closed_pending) {
    int l = local_listener(2), s = socket(AF_UNIX, SOCK_STREAM, 0);
    R(connect(s, SA(local)));
    close(l);
    R(read(s, buf, 1));
    R(read(s, buf, 1));
}

static struct sockaddr_in6 any6(int port) {
    return (struct sockaddr_in6){AF_INET6, htons(port)};
}

static int reusing(int family) {
    int s = socket(family, SOCK_STREAM, 0);
    opt(s, SOL_SOCKET, SO_REUSEADDR, 1);
    return s;
}

CASE(dual_stack_peer) {
    int l = reusing(AF_INET6);
    struct sockaddr_in6 a = any6(7010);
    in4 to = at("127.0.0.1", 7010);
    socklen_t n = sizeof a;
    R(bind(l, SA(a)));
    listen(l, 1);
    R(connect(reusing(AF_INET), SA(to)));
    OK(accept(l, (void *)&a, &n));
    P("%d %s", a.sin6_family, inet_ntop(AF_INET6, &a.sin6_addr, buf, 99));
}

CASE(ipv6_only_listener) {
    int l = reusing(AF_INET6), other = reusing(AF_INET);
    struct sockaddr_in6 a = any6(7011);
    in4 to = at("127.0.0.1", 7011);
    opt(l, IPPROTO_IPV6, IPV6_V6ONLY, 1);
    R(bind(l, SA(a)));
    listen(l, 1);
    R(connect(reusing(AF_INET), SA(to)));
    R(bind(other, SA(to)));
    R(listen(other, 1));
    a.sin6_addr = in6addr_loopback;
    R(connect(reusing(AF_INET6), SA(a)));
}

CASE(dual_stack_reuse) {
    int s = reusing(AF_INET6), t = reusing(AF_INET);
    struct sockaddr_in6 a = any6(7012);
    in4 b = at("0.0.0.0", 7012);
    R(bind(s, SA(a)));
    R(bind(t, SA(b)));
    R(listen(s, 1));
    R(listen(t, 1));
    R(bind(reusing(AF_INET), SA(b)));
}

CASE(ipv4_reuse) {
    int s = reusing(AF_INET), t = reusing(AF_INET);
    in4 a = at("0.0.0.0", 7013);
    R(bind(s, SA(a)));
    R(bind(t, SA(a)));
    R(listen(s, 1));
    R(listen(t, 1));
    R(bind(reusing(AF_INET), SA(a)));
}

/* Whether another open file could take each kind of lock, after a descriptor is closed while its duplicate is open. */
CASE(locks_after_close_of_duplicate) {
    for (int kind = 0; kind < 3; kind++) {
        int f = file("locked", 'a', 1), d = dup(f), other = open("locked", O_RDWR);
        struct flock whole = {F_WRLCK};
        kind == 0 ? flock(f, LOCK_EX) : fcntl(f, kind == 1 ? F_OFD_SETLK : F_SETLK, &whole);
        close(f);
        R(kind == 0 ? flock(other, LOCK_EX | LOCK_NB) : fcntl(other, F_OFD_SETLK, &whole));
        close(d);
        close(other);
    }
}

/* Calls that fail or wait, and must leave everything as it was. */

CASE(bad_buffer_keeps_data) {
    int s[3][2];
    pipe(s[0]);
    tcp(s[1]);
    socketpair(AF_UNIX, SOCK_STREAM, 0, s[2]);
    char *bad = mmap(0, 4096, PROT_READ, ANON, -1, 0);
    for (int i = 0; i < 3; i++) {
        write(s[i][1], "abc", 3);
        ms(5);
        R(read(s[i][0], bad, 9));
        R(read(s[i][0], buf, 9));
    }
}

CASE(select_for_writing_ignores_hangup) {
    int p[2];
    fd_set set;
    pipe(p);
    close(p[1]);
    FD_ZERO(&set);
    FD_SET(p[0], &set);
    double began = now(CLOCK_MONOTONIC);
    R(select(p[0] + 1, 0, &set, 0, &(struct timeval){0, 50000}));
    P("%d", now(CLOCK_MONOTONIC) - began > 0.04);
}

CASE(blocked_fast_timer) {
    timer_t t;
    siginfo_t info;
    sigset_t set = block(SIGALRM);
    timer_create(CLOCK_MONOTONIC, 0, &t);
    timer_settime(t, 0, &(struct itimerspec){{0, 100}, {0, 100}}, 0);
    ms(500);
    R(sigwaitinfo(&set, &info));
    P("%d", info.si_overrun > 1000000);
    ms(1);
    timer_delete(t);
    R(sigtimedwait(&set, 0, &(struct timespec){0}));
}

CASE(interval_timer_survives_a_merged_signal) {
    timer_t t;
    siginfo_t info;
    sigset_t set = block(SIGALRM);
    timer_create(CLOCK_MONOTONIC, 0, &t);
    timer_settime(t, 0, &(struct itimerspec){{0}, {0, 1}}, 0);
    ms(20);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 10000}, {0, 10000}}, 0);
    ms(50);
    for (int i = 0; i < 3; i++) {
        R(sigtimedwait(&set, &info, &(struct timespec){1}));
        P("%s", info.si_code == SI_TIMER ? "posix" : "interval");
    }
}

static void *unblocked_sleep(void *unused) {
    sigset_t none;
    sigemptyset(&none);
    pthread_sigmask(SIG_SETMASK, &none, 0);
    R(usleep(100000));
    return 0;
}

CASE(ignored_signal_does_not_interrupt) {
    signal(SIGHUP, SIG_IGN);
    block(SIGHUP);
    pthread_t t = spawn(unblocked_sleep, 0);
    ms(10);
    kill(getpid(), SIGHUP);
    pthread_join(t, 0);
}

CASE(name_of_other_thread) {
    pthread_t t = spawn(unblocked_sleep, 0);
    T(pthread_setname_np(t, "worker"));
    T(pthread_getname_np(t, buf, 16));
    P("%s", buf);
}

CASE(munmap_below_the_executable) {
    R(munmap((void *)((uintptr_t)&count >> 34 << 34), 4096));
    OK(getppid());
}

CASE(tee_and_vmsplice) {
    int a[2], b[2], s[2];
    pipe(a);
    pipe(b);
    tcp(s);
    R(vmsplice(a[1], &(struct iovec){"abc", 3}, 1, 0));
    R(tee(a[0], b[1], 9, 0));
    R(tee(a[0], a[1], 9, 0));
    R(read(a[0], buf, 9));
    R(read(b[0], buf, 9));
    R(tee(a[0], b[1], 9, SPLICE_F_NONBLOCK));
    R(sendfile(a[1], s[0], 0, 0));
}

#include "processes.c"
#include "addresses.c"
#include "jobs.c"
#include "paths.c"
#include "kernel_files.c"
#include "users.c"
