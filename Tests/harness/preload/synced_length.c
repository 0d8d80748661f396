// Preloaded into a node: after each sync of a write-ahead log, appends the length that is now durable to the file LOG.synced.
//
// A test can then undo what a power failure would have undone.
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { descriptors_max = 4096 };

// Where the last write ended. The zeros that extend a log are written before its data.
static _Atomic off_t ends[descriptors_max];

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t offset) {
    const ssize_t written = syscall(SYS_pwrite64, descriptor, bytes, count, offset);
    if (written > 0 && descriptor < descriptors_max) ends[descriptor] = offset + written;
    return written;
}

int fdatasync(int descriptor) {
    const int result = syscall(SYS_fdatasync, descriptor);
    if (result != 0 || descriptor >= descriptors_max) return result;
    char link[32];
    char path[PATH_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    const ssize_t length = readlink(link, path, sizeof path - sizeof ".synced");
    if (length < 4 || memcmp(path + length - 4, ".log", 4) != 0) return 0;
    strcpy(path + length, ".synced");
    const int note = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    dprintf(note, "%lld\n", (long long)ends[descriptor]);
    close(note);
    return 0;
}
