/* Prints whether glibc would choose its functions for AVX2. */
#include <stdio.h>
#include <sys/platform/x86.h>

int main(void) {
    printf("%d\n", CPU_FEATURE_ACTIVE(AVX2));
}
