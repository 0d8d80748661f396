// Preloaded into a command: prints the path of everything that it passes to fsync on standard error.
#define _GNU_SOURCE
#include <limits.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

int fsync(int descriptor) {
    char link[64];
    char path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) > 0) dprintf(STDERR_FILENO, "fsync %s\n", path);
    return syscall(SYS_fsync, descriptor);
}
