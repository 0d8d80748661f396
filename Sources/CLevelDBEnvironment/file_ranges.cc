#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/vfs.h>

#include "include/environment.h"

int gyre_punch_hole(int descriptor, uint64_t offset, uint64_t count) {
    return fallocate(
        descriptor, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(offset), static_cast<off_t>(count));
}

bool gyre_is_on_btrfs(const char *path) {
    struct statfs figures;
    return statfs(path, &figures) == 0 && figures.f_type == BTRFS_SUPER_MAGIC;
}

int gyre_write_out(int descriptor, bool waits) {
    const unsigned flags = SYNC_FILE_RANGE_WRITE | (waits ? SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER : 0);
    return sync_file_range(descriptor, 0, 0, flags) == 0 || errno == ENOSYS || errno == EPERM ? 0 : -1;
}
