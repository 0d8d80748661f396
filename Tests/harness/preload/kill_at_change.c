// Preloaded into a node: kills it before a write, rename or unlink, or after a rename, and names that point in its log.
//
// It counts these points for the paths that match the extended shell pattern TEST_KILL_FILES. TEST_KILL_AT_CHANGE is the number of the
// fatal one, starting at 1. The pattern is matched against real paths, because a node reaches its files through /proc/self/fd.
#define _GNU_SOURCE
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int change_count;

static void count_change(const char *point, const char *path) {
    if (fnmatch(getenv("TEST_KILL_FILES"), path, FNM_EXTMATCH) != 0) return;
    if (++change_count != atoi(getenv("TEST_KILL_AT_CHANGE"))) return;
    dprintf(STDERR_FILENO, "killed %s %s\n", point, path);
    raise(SIGKILL);
}

// Only the directory is resolved, because the file may no longer exist.
static void count_name_change(const char *point, const char *path) {
    char directory[PATH_MAX];
    char real[2 * PATH_MAX];
    if (realpath(dirname(strdupa(path)), directory) == NULL) return;
    snprintf(real, sizeof real, "%s/%s", directory, basename(strdupa(path)));
    count_change(point, real);
}

static void count_write(int descriptor) {
    char link[64];
    char path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) > 0) count_change("before write", path);
}

ssize_t write(int descriptor, const void *bytes, size_t count) {
    count_write(descriptor);
    return syscall(SYS_write, descriptor, bytes, count);
}

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t offset) {
    count_write(descriptor);
    return syscall(SYS_pwrite64, descriptor, bytes, count, offset);
}

int rename(const char *from, const char *to) {
    count_name_change("before rename", from);
    const int result = syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0);
    if (result == 0) count_name_change("after rename", from);
    return result;
}

int unlink(const char *path) {
    if (access(path, F_OK) == 0) count_name_change("before unlink", path);
    return syscall(SYS_unlinkat, AT_FDCWD, path, 0);
}
