import Glibc

/// Makes the names in a directory durable, so that a file that was created or renamed there survives a power failure.
package func syncDirectory(_ path: String) throws(BackupError) {
    let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else {
        guard errno == EACCES else { throw BackupError("open", path) }
        // A directory that can be written but not read cannot be opened for fsync. On Linux, sync waits for the writes.
        return sync()
    }
    defer { close(descriptor) }
    // EINVAL: the file system has no fsync for directories, as with some network file systems.
    guard fsync(descriptor) == 0 || errno == EINVAL else { throw BackupError("fsync", path) }
}
