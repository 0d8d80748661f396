import Glibc
import GyreSystem

/// A small file in a data directory that the store does not depend on. Reads and writes block.
public struct NoteFile: Sendable {
    private static let bytesMax = 64 << 10

    private let name: String
    private let directory: PinnedDirectory

    private var file: String { "\(self.directory.path)/\(self.name)" }

    /// The path of the file, for a message.
    public var path: String { PinnedDirectory.realPaths(in: self.file) }

    /// Refers to the file `name` in `directory`. The file need not exist.
    public init(_ name: String, in directory: DataDirectory) {
        self.name = name
        self.directory = directory.pinned
    }

    /// Reads a file in a directory that is not open. Returns nil if the file does not exist.
    public static func read(_ name: String, inDirectory path: String) throws -> [UInt8]? {
        try Files.read("\(path)/\(name)", bytesMax: Self.bytesMax)
    }

    /// Deletes the file if that is possible.
    public func remove() { unlink(self.file) }

    /// Returns the contents, or nil if the file does not exist.
    public func read() throws -> [UInt8]? { try Files.read(self.file, bytesMax: Self.bytesMax) }

    /// Replaces the file atomically. A power failure leaves either the old or the new contents.
    public func replace(with bytes: [UInt8]) throws {
        try AtomicFile.write(bytes, to: self.file, mode: 0o644)
    }
}
