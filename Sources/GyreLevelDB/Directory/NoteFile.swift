import GyreSystem

/// A small file in a data directory that the store does not depend on. Both calls block.
package struct NoteFile: Sendable {
    private static let bytesMax = 64 << 10

    /// Where it is.
    package let path: String

    /// Names one, which need not exist.
    package init(_ name: String, in directory: DataDirectory) { self.path = "\(directory.path)/\(name)" }

    /// Its bytes; nil when there is none.
    package func read() throws -> [UInt8]? { try Files.read(self.path, bytesMax: Self.bytesMax) }

    /// After a power cut either the old or the new one is there, whole.
    package func replace(with bytes: [UInt8]) throws {
        try AtomicFile.write(bytes, to: self.path, mode: 0o644)
    }
}
