import GyreSystem
import Synchronization

/// The file `identity.json` of an open data directory. It remembers its contents, so that it can write them again.
final class IdentityFile: Sendable {
    private let directory: PinnedDirectory
    private let written: Mutex<NodeIdentity>

    /// Writes `identity`, unless the file has it already.
    init(_ identity: NodeIdentity, in directory: PinnedDirectory) throws(DataDirectoryError) {
        self.directory = directory
        self.written = Mutex(identity)
        try self.restore()
    }

    func update(_ change: (inout NodeIdentity) -> Void) throws(DataDirectoryError) {
        try self.written.withLock { written throws(DataDirectoryError) in
            var identity = written
            change(&identity)
            try Self.write(identity, in: self.directory.path)
            written = identity
        }
    }

    /// Writes the file again if it is missing, unreadable or different, and returns whether it has done so.
    @discardableResult
    func restore() throws(DataDirectoryError) -> Bool {
        try self.written.withLock { written throws(DataDirectoryError) in
            Files.dropCache(of: Self.path(in: self.directory.path))
            guard (try? Self.read(in: self.directory.path)) != written else { return false }
            try Self.write(written, in: self.directory.path)
            return true
        }
    }

    /// Returns nil if the directory has no such file.
    static func read(in directory: String) throws(DataDirectoryError) -> NodeIdentity? {
        let file = Self.path(in: directory)
        let shown = PinnedDirectory.realPaths(in: file)
        let bytes: [UInt8]?
        do throws(FileError) { bytes = try Files.read(file, bytesMax: NodeIdentity.fileBytesMax) } catch {
            throw .inaccessible(path: shown, reason: error.description)
        }
        guard let bytes else { return nil }
        do throws(NodeIdentity.ParseError) { return try NodeIdentity(json: bytes) } catch {
            switch error {
            case .malformed(let reason): throw .identity(path: shown, reason: reason)
            case .newerFormat(let found): throw .newerFormat(path: shown, found: found)
            }
        }
    }

    static func write(_ identity: NodeIdentity, in directory: String) throws(DataDirectoryError) {
        let file = Self.path(in: directory)
        do throws(FileError) { try AtomicFile.write(identity.json, to: file, mode: 0o644) } catch {
            throw .inaccessible(path: PinnedDirectory.realPaths(in: file), reason: error.description)
        }
    }

    static func path(in directory: String) -> String { directory + "/identity.json" }
}
