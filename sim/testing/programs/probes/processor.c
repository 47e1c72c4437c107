/* Prints what a program can learn about its processor. */
#include <cpuid.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

static void print_hash(const char *name, const void *bytes, size_t len) {
    unsigned hash = 0;
    for (size_t at = 0; at < len; at++)
        hash = 31 * hash + ((const unsigned char *)bytes)[at];
    printf("%s: %zu bytes, hash %08x\n", name, len, hash);
}

/* The basic leaves, those of a hypervisor, and the extended ones. */
static void print_leaves(void) {
    static unsigned results[3][48][20][4];
    for (unsigned range = 0; range < 3; range++)
        for (unsigned leaf = 0; leaf < 48; leaf++)
            for (unsigned subleaf = 0; subleaf < 20; subleaf++) {
                unsigned *result = results[range][leaf][subleaf];
                __cpuid_count(range << 30 | leaf, subleaf, result[0], result[1], result[2], result[3]);
            }
    printf("%.16s%.16s\n", (char *)results[2][2], (char *)results[2][3]);
    print_hash("cpuid", results, sizeof results);
}

/* Requests all components, and checks that a register of AVX survives. */
static void print_xsave(void) {
    static _Alignas(64) unsigned char area[16384];
    char before[32] = "both halves of ymm1 come back", after[32];
    unsigned components;
    size_t len = sizeof area;
    memset(area + 576, 0xFF, len - 576);
    asm volatile("vzeroall; vmovdqu %2, %%ymm1; xsave %0; vzeroall; xrstor %0; vmovdqu %%ymm1, %1"
                 : "+m"(area), "=m"(after) : "m"(before), "a"(-1), "d"(-1));
    asm volatile("xgetbv" : "=a"(components) : "c"(0) : "edx");
    while (area[len - 1] == 0xFF)
        len--;
    printf("XCR0 is %#x, and %s\n", components, after);
    print_hash("xsave", area, len);
}

static void print_frame(int signal, siginfo_t *information, void *context) {
    const unsigned *area = (unsigned *)((ucontext_t *)context)->uc_mcontext.fpregs;
    /* This word is Linux's `extended_size`. */
    print_hash("signal frame", area, area[117]);
}

int main(void) {
    print_leaves();
    print_xsave();
    sigaction(SIGTRAP, &(struct sigaction){.sa_sigaction = print_frame, .sa_flags = SA_SIGINFO}, NULL);
    asm volatile("vzeroall; int3");
    printf("AT_HWCAP2 %lu, AT_MINSIGSTKSZ %lu\n", getauxval(AT_HWCAP2), getauxval(AT_MINSIGSTKSZ));
    printf("caches of %ld, %ld and %ld KiB\n", sysconf(_SC_LEVEL1_DCACHE_SIZE) >> 10,
           sysconf(_SC_LEVEL2_CACHE_SIZE) >> 10, sysconf(_SC_LEVEL3_CACHE_SIZE) >> 10);
    printf("Haswell %d, AVX2 %d, AVX-512 %d\n", !!__builtin_cpu_is("haswell"), !!__builtin_cpu_supports("avx2"),
           !!__builtin_cpu_supports("avx512f"));
}
