// A client that makes one operation, and exits with the code that its library returns.
#include <stdio.h>
#include <sys/mman.h>

int code(void);

int main(void) {
    madvise(mmap(0, 4096, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), 4096, MADV_DONTNEED);
    puts("{\"process\": 0, \"type\": \"invoke\", \"f\": \"get\", \"key\": 1}");
    puts("{\"process\": 0, \"type\": \"ok\", \"f\": \"get\", \"key\": 1}");
    return code();
}
