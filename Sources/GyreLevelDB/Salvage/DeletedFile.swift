import Glibc
import GyreSystem

/// A file of the store that was deleted while this process has it open. Its contents last only as long as the process.
final class DeletedFile {
    private static let descriptors = "/proc/self/fd"

    private let path: String
    private let descriptor: Int32

    /// Returns nil if no descriptor refers to a deleted file that had this path.
    init?(_ path: String) {
        let target = PinnedDirectory.realPaths(in: path) + " (deleted)"
        for name in Files.names(inDirectory: Self.descriptors) {
            let link = "\(Self.descriptors)/\(name)"
            guard Self.target(of: link) == target else { continue }
            let descriptor = open(link, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
            // Another thread may have closed the first descriptor and reused its number.
            if Self.target(of: "\(Self.descriptors)/\(descriptor)") == target {
                self.path = path
                self.descriptor = descriptor
                return
            }
            close(descriptor)
        }
        return nil
    }

    deinit { close(self.descriptor) }

    /// Writes the file under its name again. Nothing may append to it any more.
    func restore() throws(FileError) {
        let contents = try Files.read("\(Self.descriptors)/\(self.descriptor)") ?? []
        let file = try AtomicFile(self.path, mode: 0o644)
        try file.append(contents)
        try file.commit(overwrite: false)
    }

    private static func target(of link: String) -> String? {
        var bytes = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(link, &bytes, bytes.count)
        return count > 0 ? String(validating: bytes[..<count], as: UTF8.self) : nil
    }
}
