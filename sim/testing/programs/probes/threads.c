// Threads that synchronize without counted atomics. `threads NAME` does one thing that a test looks at.
#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int total;
static volatile int flag;

static void in_two_threads(void *(*first)(void *), void *(*second)(void *)) {
    pthread_t threads[2];
    pthread_create(&threads[0], NULL, first, NULL);
    pthread_create(&threads[1], NULL, second, NULL);
    pthread_join(threads[0], NULL);
    pthread_join(threads[1], NULL);
}

// Reads under one lock, and writes under the next. The atomic instructions are those of the C library.
static void *add_with_mutex(void *unused) {
    for (int round = 0; round < 10; round++) {
        pthread_mutex_lock(&mutex);
        int seen = total;
        pthread_mutex_unlock(&mutex);
        pthread_mutex_lock(&mutex);
        total = seen + 1;
        pthread_mutex_unlock(&mutex);
    }
    return unused;
}

// The same race with an exchange, which has no prefix and an operand that is relative to the instruction.
static void *add_with_exchange(void *unused) {
    for (int round = 0; round < 10; round++)
        __atomic_exchange_n(&total, __atomic_load_n(&total, __ATOMIC_SEQ_CST) + 1, __ATOMIC_SEQ_CST);
    return unused;
}

static void *add_correctly(void *unused) {
    for (int round = 0; round < 10; round++)
        __atomic_fetch_add(&total, 1, __ATOMIC_SEQ_CST);
    return unused;
}

static void *raise_flag(void *unused) {
    for (int round = 1; round <= 3; round++) {
        usleep(10000);
        flag = round;
    }
    return unused;
}

__attribute__((noinline)) static int read_flag(void) { return flag; }

static void *spin(void *unused) {
    while (flag < 1) {}
    // The registers of this loop repeat within one round.
    while (read_flag() + read_flag() < 4) {}
    // So do those of this one, but its memory has a period of two rounds.
    static volatile int parity;
    while (flag < 3) parity ^= 1;
    total = 20;
    return unused;
}

// Spins in code that belongs to no file, as that of a just-in-time compiler does.
static void *spin_in_generated_code(void *unused) {
    static const char loop[] = "\x83\x3f\x00\x74\xfb\xc3"; // 1: cmp dword ptr [rdi], 0; je 1b; ret
    void *code = mmap(NULL, 4096, PROT_READ | PROT_WRITE | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ((void (*)(volatile int *))memcpy(code, loop, sizeof loop))(&flag);
    total = 20;
    return unused;
}

// Computes with registers that never change, so that only its memory tells it from a thread that spins.
static void *count_in_memory(void *unused) {
    static unsigned left = 200000000;
    __asm__ volatile("1: subl $1, %0; jnz 1b" : "+m"(left));
    total = flag == 0 ? 20 : -1;
    return unused;
}

// Computes in registers that no function preserves, and repeats the same two stores.
static void *count_in_registers(void *unused) {
    struct timespec began, ended;
    clock_gettime(CLOCK_MONOTONIC, &began);
    __asm__ volatile("mov $20000, %%ecx; 1: xor %%eax, %%eax; xchg %%eax, %0; dec %%ecx; jnz 1b"
                     : "+m"(total) : : "eax", "ecx");
    clock_gettime(CLOCK_MONOTONIC, &ended);
    total = (ended.tv_sec - began.tv_sec) * 1000 + (ended.tv_nsec - began.tv_nsec) / 1000000 < 100 ? 20 : -1;
    return unused;
}

// A function with a table that looks like an exchange.
int from_table(void);
__asm__(".text; from_table: .cfi_startproc; movzbl 1f(%rip), %eax; sub $0x87 - 20, %eax; ret; 1: .byte 0x87, 0;"
        ".cfi_endproc");

extern char faulting[];

static void on_fault(int signal, siginfo_t *information, void *context) {
    greg_t *registers = ((ucontext_t *)context)->uc_mcontext.gregs;
    printf("%s\n", registers[REG_RIP] == (greg_t)faulting && !information->si_addr ? "at the instruction" : "elsewhere");
    registers[REG_RAX] = (greg_t)&total;
}

// The handler repairs the pointer, and the instruction is repeated.
__attribute__((noinline)) static void fault(void) {
    sigaction(SIGSEGV, &(struct sigaction){.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO}, NULL);
    int *pointer = NULL;
    __asm__ volatile("faulting: lock addl $20, (%0)" : "+a"(pointer) : : "memory");
}

int main(int count, char **args) {
    // The child has the breakpoints of its parent, and its first atomic update also copies a page.
    if (count > 2 && fork() != 0)
        return wait(NULL) < 0;
    if (!strcmp(args[1], "mutex")) in_two_threads(add_with_mutex, add_with_mutex);
    if (!strcmp(args[1], "exchange")) in_two_threads(add_with_exchange, add_with_exchange);
    if (!strcmp(args[1], "correct")) in_two_threads(add_correctly, add_correctly);
    if (!strcmp(args[1], "spin")) in_two_threads(spin, raise_flag);
    if (!strcmp(args[1], "generated")) in_two_threads(spin_in_generated_code, raise_flag);
    if (!strcmp(args[1], "computes")) in_two_threads(count_in_memory, raise_flag);
    if (!strcmp(args[1], "stores")) in_two_threads(count_in_registers, raise_flag);
    if (!strcmp(args[1], "table")) total = from_table();
    if (!strcmp(args[1], "fault")) fault();
    printf("%d\n", total);
}
