// Preloaded into a node: its wall clock is TEST_CLOCK_OFFSET seconds ahead. The monotonic clock is left alone.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    const int result = syscall(SYS_clock_gettime, clock, time);
    if (result == 0 && clock == CLOCK_REALTIME) {
        const char *offset = getenv("TEST_CLOCK_OFFSET");
        if (offset != NULL) time->tv_sec += atol(offset);
    }
    return result;
}
