// Preloaded into a node: reading one page of a file fails with EIO, as after a bad sector, or a flipped bit on btrfs.
//
// TEST_BAD_FILE is a hard link to the file, so the fault follows a rename and spares a new file of the same name. The page
// contains the byte at TEST_BAD_OFFSET.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { PAGE_BYTES = 4096 };

static struct stat bad_file;
static off_t bad_page;

__attribute__((constructor)) static void attach(void) {
    if (stat(getenv("TEST_BAD_FILE"), &bad_file) != 0) err(1, "cannot find TEST_BAD_FILE");
    bad_page = atoll(getenv("TEST_BAD_OFFSET")) / PAGE_BYTES * PAGE_BYTES;
}

static bool is_bad_file(int descriptor) {
    struct stat file;
    return fstat(descriptor, &file) == 0 && file.st_dev == bad_file.st_dev && file.st_ino == bad_file.st_ino;
}

// Like the kernel, shortens a read that begins before the page. Returns false for one that begins in it.
static bool limit(size_t *count, off_t offset) {
    if (offset >= bad_page && offset < bad_page + PAGE_BYTES) {
        errno = EIO;
        return false;
    }
    if (offset < bad_page && *count > (size_t)(bad_page - offset)) *count = bad_page - offset;
    return true;
}

ssize_t read(int descriptor, void *bytes, size_t count) {
    if (is_bad_file(descriptor) && !limit(&count, lseek(descriptor, 0, SEEK_CUR))) return -1;
    return syscall(SYS_read, descriptor, bytes, count);
}

ssize_t pread(int descriptor, void *bytes, size_t count, off_t offset) {
    if (is_bad_file(descriptor) && !limit(&count, offset)) return -1;
    return syscall(SYS_pread64, descriptor, bytes, count, offset);
}
