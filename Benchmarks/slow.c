// Preloaded, it makes a disk as slow as one on a network: a sync, and a read that the system has not cached, take a millisecond at least.
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static long slowly(long call, long descriptor, void *bytes, size_t count, off_t offset) {
    struct timespec end;
    clock_gettime(CLOCK_MONOTONIC, &end);
    if ((end.tv_nsec += 1000000) >= 1000000000) end.tv_nsec -= 1000000000, end.tv_sec++;
    long result = syscall(call, descriptor, bytes, count, offset);
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL);
    return result;
}

int fdatasync(int descriptor) { return slowly(SYS_fdatasync, descriptor, NULL, 0, 0); }

ssize_t pread(int descriptor, void *bytes, size_t count, off_t offset) {
    ssize_t cached = preadv2(descriptor, &(struct iovec){bytes, count}, 1, offset, RWF_NOWAIT);
    return cached == (ssize_t)count ? cached : slowly(SYS_pread64, descriptor, bytes, count, offset);
}
