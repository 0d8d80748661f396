import Glibc
import GyreSystem

/// The lock on a data directory: an `flock` on the file `LOCK`, which contains the holder's PID.
///
/// The kernel releases the lock however the process ends. Sendable: the descriptor never changes.
final class DirectoryLock: Sendable {
    /// The directory that is locked. Only paths below it may be changed.
    let directory: PinnedDirectory
    private let descriptor: Int32

    init(_ directory: String) throws(DataDirectoryError) {
        do { self.directory = try PinnedDirectory(directory) } catch {
            throw .inaccessible(path: directory, reason: error.description)
        }
        let path = self.directory.path + "/LOCK"
        let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
        guard descriptor >= 0 else {
            throw .inaccessible(path: directory, reason: FileError("open", path).description)
        }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            let code = errno
            defer { Glibc.close(descriptor) }
            guard code == EWOULDBLOCK else {
                throw .inaccessible(path: directory, reason: FileError("lock", path).description)
            }
            let text = (try? Files.read(path, bytesMax: 32)) ?? []
            let digits = String(decoding: text.prefix { $0 >= 0x30 && $0 <= 0x39 }, as: UTF8.self)
            throw .locked(path: directory, pid: Int(digits) ?? 0)
        }
        // The PID is only informational, so an error such as a full disk is ignored.
        if ftruncate(descriptor, 0) == 0 { try? FileBytes.write("\(getpid())\n".utf8, to: descriptor, path: path) }
        self.descriptor = descriptor
    }

    deinit {
        // Unlock explicitly, because a child process that is being spawned briefly shares the descriptor and its lock.
        flock(self.descriptor, LOCK_UN)
        close(self.descriptor)
    }
}
