import Glibc
package import GyreRedis
package import GyreSystem
package import NIOCore

/// Where the keys of an import come from.
package protocol KeySource {
    /// Passes all keys to `body` in batches of bounded size, and returns the function libraries. A key may appear
    /// twice.
    @discardableResult
    func read(_ body: ([SourceEntry]) async throws -> Void) async throws -> [ByteBuffer]
}

/// The maximum size of one batch of an import. The last value of a batch may exceed the byte limit.
package enum BatchLimit {
    package static let (keys, bytes) = (512, 4 << 20)
}

/// An open RDB file. Its contents stay the same even if a server saves a new file under the same name. Not thread-safe.
package final class RDBFile: KeySource {
    private static let pieceBytes = 256 << 10
    private static let libraryBytesMax = 64 << 20

    private let descriptor: Int32
    private let name: String
    /// Paces the writing of data to disk; nil unless the file will be synced.
    private var pace: SyncPace?
    /// How many bytes were written.
    package private(set) var length = 0
    /// Whether the file may contain long lists. False with `--follow`, because changed keys are then read with `DUMP`.
    package var takesLongLists = true
    /// The databases in which the cluster allows large collections (strict databases have higher size limits).
    package var largeDatabases: Set<Int> = []
    /// Information about the file's origin, from the last complete `read`.
    package private(set) var origin = RDBOrigin()

    private init(_ descriptor: Int32, name: String) throws(InputError) {
        guard descriptor >= 0 else { throw Self.failure("open", name) }
        (self.descriptor, self.name) = (descriptor, name)
    }

    /// Opens `file` for writing. The caller must commit `file` afterwards.
    package convenience init(writingTo file: AtomicFile, name: String) throws(InputError) {
        try self.init(fcntl(file.descriptor, F_DUPFD_CLOEXEC, 0), name: name)
        self.pace = SyncPace()
    }

    deinit { close(self.descriptor) }

    package static func failure(_ verb: String, _ name: String) -> InputError {
        InputError("cannot \(verb) \(name): \(String(cString: strerror(errno)))")
    }

    /// Opens a file for an import. A pipe is first copied to a temporary file, because an import reads its input
    /// several times.
    package static func open(_ path: String, temporaryFolder: String) throws -> RDBFile {
        let file = try RDBFile(path == "-" ? dup(STDIN_FILENO) : Glibc.open(path, O_RDONLY | O_CLOEXEC), name: path)
        guard lseek(file.descriptor, 0, SEEK_CUR) < 0 else { return file }
        let copy = try Self.temporary(for: "the input", in: temporaryFolder)
        while case let piece = try file.piece(at: nil), piece.readableBytes > 0 { try copy.write(piece) }
        return copy
    }

    /// Creates an unlinked temporary file, which disappears when the process ends.
    package static func temporary(for what: String, in folder: String) throws -> RDBFile {
        let path = "\(folder)/gyre.\(UInt32.random(in: 0 ... .max)).part"
        let name = "the temporary copy of \(what) in \(folder) (TMPDIR)"
        let file = try RDBFile(Glibc.open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o600), name: name)
        unlink(path)
        return file
    }

    /// Reads the chunk at `offset`, or at the current position if `offset` is nil. The result is empty at the end of
    /// the file.
    package func piece(at offset: Int?) throws -> ByteBuffer {
        var piece = ByteBuffer()
        try piece.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.pieceBytes) { room in
            let count =
                offset.map { pread(self.descriptor, room.baseAddress, room.count, $0) }
                ?? Glibc.read(self.descriptor, room.baseAddress, room.count)
            guard count >= 0 else { throw Self.failure("read", self.name) }
            return count
        }
        return piece
    }

    /// Returns a function that reads the file from its start, piece by piece, and decompresses it if it is in gzip format.
    package func contents() throws -> () throws -> ByteBuffer {
        var offset = 0
        let next: () throws -> ByteBuffer = {
            let piece = try self.piece(at: offset)
            offset += piece.readableBytes
            return piece
        }
        let start = try self.piece(at: 0).readableBytesView
        // A compressed file that was truncated within its magic number must not be mistaken for an empty table.
        let isStump = start.count < GzipReader.magic.count && self.name.lowercased().hasSuffix(".gz")
        guard isStump || start.starts(with: GzipReader.magic) else { return next }
        return try GzipReader(name: self.name, readCompressed: next).next
    }

    /// Appends, unless an offset is given.
    package func write(_ bytes: ByteBuffer, at offset: Int? = nil) throws {
        var (rest, offset) = (bytes, offset ?? self.length)
        while rest.readableBytes > 0 {
            let step = min(rest.readableBytes, self.pace?.roomBytes ?? .max)
            let count = rest.withUnsafeReadableBytes { pwrite(self.descriptor, $0.baseAddress, step, offset) }
            guard count > 0 else { throw Self.failure("write", self.name) }
            try self.pace?.noteWritten(count, to: self.descriptor, path: self.name)
            rest.moveReaderIndex(forwardBy: count)
            offset += count
        }
        self.length = max(self.length, offset)
    }

    package func read(_ body: ([SourceEntry]) async throws -> Void) async throws -> [ByteBuffer] {
        var (libraries, libraryBytes) = ([ByteBuffer](), 0)
        var (batch, bytes) = ([SourceEntry](), 0)
        do {
            var reader = try RDBFileReader(takesLongLists: self.takesLongLists, more: try self.contents())
            reader.largeDatabases = self.largeDatabases
            while let item = try reader.next() {
                switch item {
                case .library(let code):
                    libraries.append(ByteBuffer(bytes: code.readableBytesView))
                    libraryBytes += code.readableBytes + 1_024
                    guard libraryBytes <= Self.libraryBytesMax else {
                        throw InputError(
                            "the function libraries in \(self.name) exceed the limit of "
                                + "\(Self.libraryBytesMax >> 20) MiB"
                        )
                    }
                case .entry(let entry):
                    batch.append(entry)
                    bytes += entry.key.key.readableBytes + ((try? entry.value.get())?.bytes ?? 0)
                }
                guard batch.count >= BatchLimit.keys || bytes >= BatchLimit.bytes else { continue }
                try await body(batch)
                (batch, bytes) = ([], 0)
            }
            self.origin = reader.origin
        } catch let error as RDBError { throw InputError("cannot read \(self.name): \(error)") }
        try await body(batch)
        return libraries
    }
}
