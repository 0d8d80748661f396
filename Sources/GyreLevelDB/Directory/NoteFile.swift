import Glibc
import GyreSystem

/// A small file in a data directory that the store does not depend on. Reads and writes block.
package struct NoteFile: Sendable {
    private static let bytesMax = 64 << 10

    package let path: String

    /// Refers to the file `name` in `directory`. The file need not exist.
    package init(_ name: String, in directory: DataDirectory) { self.path = "\(directory.path)/\(name)" }

    /// Refers to a file in a directory whose store is not open.
    package init(_ name: String, inDirectory path: String) { self.path = "\(path)/\(name)" }

    /// Deletes the file if that is possible.
    package func remove() { unlink(self.path) }

    /// Returns the contents, or nil if the file does not exist.
    package func read() throws -> [UInt8]? { try Files.read(self.path, bytesMax: Self.bytesMax) }

    /// Replaces the file atomically. A power failure leaves either the old or the new contents.
    package func replace(with bytes: [UInt8]) throws {
        try AtomicFile.write(bytes, to: self.path, mode: 0o644)
    }
}
