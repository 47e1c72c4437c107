/* The probes of addresses, and of the instructions that the simulator emulates. `probes.c` includes this file. */
#include <immintrin.h>
#include <x86intrin.h>

#define RESERVE (ANON | MAP_NORESERVE)
#define TIB (1L << 40)

CASE(free_hints_are_followed) {
    int granted = 0;
    for (long tag = 1; tag < 16; tag++) {
        char *hint = (char *)(tag << 42 | 3L << 30);
        granted += mmap(hint, 1 << 30, PROT_NONE, RESERVE, -1, 0) == hint;
    }
    P("%d", granted);
    char *low = M(mmap(0, 4096, RW, ANON | MAP_32BIT, -1, 0));
    P("%d", low < (char *)(1L << 31));
    M(mmap(low, 4096, RW, ANON | MAP_FIXED_NOREPLACE, -1, 0));
}

CASE(child_of_exec) {
    int ends[2];
    pipe(ends);
    R(write(ends[1], (char *)TIB, 1));
    char *own = mmap((char *)TIB, 4096, RW, ANON, -1, 0);
    P("%d %d", own == (char *)TIB, (*own)++);
}

CASE(a_new_program_has_its_own_addresses) {
    char *page = mmap((char *)TIB, 4096, RW, ANON, -1, 0);
    *page = 7;
    char path[300] = "";
    readlink("/proc/self/exe", path, 200);
    shell(strcat(path, " child_of_exec"));
    P("%d", *page);
}

CASE(terabytes_are_reserved_and_forked) {
    char *heap = M(mmap(0, 8 * TIB, PROT_NONE, RESERVE, -1, 0));
    mprotect(heap + TIB, 4096, RW);
    heap[TIB] = 1;
    for (int round = 0; round < 3; round++)
        reap(CHILD(mprotect(heap, 4096, RW); *heap = 2; _exit(heap[TIB]++)));
    P("%d", heap[TIB]);
}

CASE(large_mapping_moves_with_its_pages) {
    char *old = mmap(0, 2L << 30, RW, RESERVE, -1, 0);
    old[0] = 1, old[3 << 29] = 2;
    mmap(old + (2L << 30), 4096, RW, ANON | MAP_FIXED_NOREPLACE, -1, 0);
    char *new = M(mremap(old, 2L << 30, 20L << 30, MREMAP_MAYMOVE));
    P("%d %d %d %d", new[0], new[1 << 30], new[3 << 29], new[19L << 30]);
    R(read(open("/dev/zero", O_RDONLY), new + (10L << 30), 100));
}

static sigjmp_buf after_fault;

static void note_code(int signal, siginfo_t *information) {
    P("%s", information->si_code == SEGV_ACCERR ? "ACCERR" : "MAPERR");
    siglongjmp(after_fault, 1);
}

CASE(fault_tells_a_reservation_from_a_hole) {
    volatile char *pages = mmap(0, 8192, PROT_NONE, RESERVE, -1, 0);
    munmap((char *)pages + 4096, 4096);
    handle(SIGSEGV, note_code, 0);
    for (volatile int page = 0; page < 2; page++)
        if (!sigsetjmp(after_fault, 1))
            pages[page * 4096] = 1;
}

static int recurse(int depth) {
    volatile char frame[4096];
    frame[0] = depth;
    return depth ? recurse(depth - 1) + frame[0] : 0;
}

CASE(uses_20_megabytes_of_stack_if_allowed) {
    struct rlimit limit;
    getrlimit(RLIMIT_STACK, &limit);
    if (limit.rlim_cur != 64 << 20) {
        limit.rlim_cur = 64 << 20;
        setrlimit(RLIMIT_STACK, &limit);
        execl("/proc/self/exe", "probe", "uses_20_megabytes_of_stack_if_allowed", NULL);
    }
    recurse(5000);
    P("ok");
}

CASE(a_timed_spin_wait_takes_time) {
    long rounds = 100;
    for (double start; start = now(CLOCK_MONOTONIC), rounds < 1L << 30; rounds *= 2) {
        for (long round = 0; round < rounds; round++)
            _mm_pause();
        if (now(CLOCK_MONOTONIC) - start > 1e-3)
            break;
    }
    P("%d", rounds < 10000000);
}

CASE(counter_advances_after_polling) {
    struct tms used;
    for (clock_t start = times(&used); times(&used) - start < 3;)
        continue;
    unsigned long before = __rdtsc();
    P("%d", __rdtsc() > before);
}

static pthread_mutex_t flag_lock = PTHREAD_MUTEX_INITIALIZER;

static void *set_locked_flag(void *unused) {
    ms(5);
    pthread_mutex_lock(&flag_lock);
    hits = 1;
    pthread_mutex_unlock(&flag_lock);
    return 0;
}

CASE(counting_loop_around_a_mutex_ends) {
    static volatile long rounds;
    spawn(set_locked_flag, 0);
    for (int is_set = 0; !is_set; rounds++) {
        pthread_mutex_lock(&flag_lock);
        is_set = hits;
        pthread_mutex_unlock(&flag_lock);
    }
    P("ok");
}

/* Random changes of mappings in a tree of processes that take turns. The answer is a hash of all that they read. */
enum { ARENA_PAGES = 96, FILE_PAGES = 64 };
static char *arena;
static int protections[ARENA_PAGES], is_private_anonymous[ARENA_PAGES], backing;
static unsigned long generator, digest;

static unsigned draw(unsigned below) {
    generator = generator * 6364136223846793005ul + 1442695040888963407ul;
    return (generator >> 33) % below;
}

static void mix(unsigned long value) {
    digest = (digest ^ value) * 1099511628211ul;
}

static void set_pages(int first, int count, int protection, int is_anonymous) {
    for (int page = first; page < first + count; page++)
        protections[page] = protection, is_private_anonymous[page] = is_anonymous;
}

static void change_mappings(void) {
    int first = draw(ARENA_PAGES), count = 1 + draw(draw(4) ? 6 : 48);
    int protection = (int[]){PROT_NONE, PROT_READ, RW, RW, RW}[draw(5)];
    count = first + count > ARENA_PAGES ? ARENA_PAGES - first : count;
    char *address = arena + first * PAGE, byte = draw(256);
    switch (draw(12)) {
    case 0:
    case 1: {
        int flags = draw(2) ? MAP_SHARED : MAP_PRIVATE, is_file = draw(2), offset = is_file * draw(16) * PAGE;
        flags |= is_file ? 0 : MAP_ANONYMOUS;
        mix(mmap(address, count * PAGE, protection, flags | MAP_FIXED, is_file ? backing : -1, offset) == address);
        set_pages(first, count, protection, flags == ANON);
        break;
    }
    case 2:
        mix(mprotect(address, count * PAGE, protection));
        for (int page = first; page < first + count; page++)
            protections[page] = protection;
        break;
    case 3:
        mix(madvise(address, count * PAGE, MADV_DONTNEED));
        break;
    case 4: {
        int target = (first + 1 + draw(ARENA_PAGES - 1)) % ARENA_PAGES;
        mix(mremap(address, PAGE, PAGE, MREMAP_MAYMOVE | MREMAP_FIXED, arena + target * PAGE) != MAP_FAILED);
        mmap(address, PAGE, PROT_NONE, ANON | MAP_FIXED, -1, 0);
        set_pages(target, 1, protections[first], is_private_anonymous[first]);
        set_pages(first, 1, PROT_NONE, 1);
        break;
    }
    case 5:
        mix(pwrite(backing, &byte, 1, draw(FILE_PAGES) * PAGE + 7));
        break;
    case 6:
        mix(pread(backing, address + 7, 1, draw(FILE_PAGES) * PAGE + 7));
        break;
    case 7:
        if (is_private_anonymous[first])
            mix(madvise(address, PAGE, byte & 1 ? MADV_WIPEONFORK : MADV_KEEPONFORK));
        break;
    default:
        for (int page = first; page < first + count; page++)
            if (protections[page] & PROT_WRITE)
                arena[page * PAGE + 7] = draw(256);
    }
}

/* Changes and reads the mappings. Down to a depth, it then takes turns with a child that does the same. */
static void change_and_fork(int depth) {
    for (int left = draw(12); left > 0; left--)
        change_mappings();
    for (int page = 0; page < ARENA_PAGES; page++)
        if (protections[page])
            mix(arena[page * PAGE + 7] + 256 * page);
    if (depth == 0)
        return;
    int down[2], up[2], rounds = 1 + draw(4), parent_forks_too = draw(2);
    unsigned long other = 0;
    pipe(down), pipe(up);
    pid_t child = CHILD(generator += 99; for (int round = 0; round < rounds; round++) {
        read(down[0], &other, 8);
        change_and_fork(round == 0 ? depth - 1 : 0);
        write(up[1], &digest, 8);
    });
    close(up[1]);
    for (int round = 0; round < rounds; round++) {
        change_and_fork(parent_forks_too && round == 0 ? depth - 1 : 0);
        write(down[1], &digest, 8);
        read(up[0], &other, 8);
        mix(other);
    }
    int status;
    waitpid(child, &status, 0);
    mix(status);
    close(down[0]), close(down[1]), close(up[0]);
    change_and_fork(0);
}

CASE(random_forks_and_mappings) {
    for (int seed = 0; seed < 24; seed++) {
        /* The simulator has different mechanisms for the addresses that it chooses, and for those of the program. */
        arena = mmap(seed & 2 ? (char *)(seed * TIB / 4) : 0, ARENA_PAGES * PAGE, RW, ANON, -1, 0);
        backing = seed & 1 ? memfd_create("backing", 0) : file("backing", 0, 0);
        ftruncate(backing, FILE_PAGES * PAGE);
        set_pages(0, ARENA_PAGES, RW, 1);
        generator = seed;
        change_and_fork(3);
        munmap(arena, ARENA_PAGES * PAGE);
        close(backing);
    }
    P("%016lx", digest);
}
