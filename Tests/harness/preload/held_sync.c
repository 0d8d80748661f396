// Preloaded into a node: the sync that follows a write with the word "held" waits for its verdict.
//
// It sends a byte over the socket TEST_DISK, and reads one there: the errno to fail with, or zero.
#define _GNU_SOURCE
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int marked = -1;

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t offset) {
    if (memmem(bytes, count, "held", 4) != NULL) marked = descriptor;
    return syscall(SYS_pwrite64, descriptor, bytes, count, offset);
}

int fdatasync(int descriptor) {
    if (marked == descriptor) {
        marked = -1;
        const int test = atoi(getenv("TEST_DISK"));
        unsigned char verdict = EIO;
        if (write(test, "?", 1) < 0 || read(test, &verdict, 1) < 0 || verdict != 0) {
            errno = verdict;
            return -1;
        }
    }
    return syscall(SYS_fdatasync, descriptor);
}
