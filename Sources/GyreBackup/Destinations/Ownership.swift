import Glibc
import GyreSystem

/// Gives what root creates for a backup to the owner of the enclosing directory, so that this user's later backups
/// can read and delete it.
enum Ownership {
    /// Changes the owner of a file that this process has just created at `path`.
    static func inherit(_ path: String, descriptor: Int32) {
        var status = stat()
        guard geteuid() == 0, stat(Directories.parent(of: path), &status) == 0, status.st_uid != 0 else { return }
        // Ignore a failure, because some file systems have no owners or do not let root change them.
        _ = fchown(descriptor, status.st_uid, status.st_gid)
    }

    /// Changes the owner of a directory that this process has just created.
    static func inherit(directory path: String) {
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        self.inherit(path, descriptor: descriptor)
    }
}
