import Glibc
import GyreBase
import GyreSystem
import NIOCore

/// A file of a backup while it is written. Its name is only known at its end, since the hash of what it holds is in there; until then it
/// ends with `.part`. Not `Sendable`; one owner.
final class FileWriter {
    private static let bufferBytes = 1 << 20

    private let path: String
    private let file: AtomicFile
    private let hash = FileHash()
    private var waiting = ByteBuffer()
    /// Bytes so far.
    private(set) var bytes: UInt64 = 0

    /// Creates `path` with `.part` behind it; whatever was there is gone.
    init(_ path: String) throws(BackupError) {
        self.path = path
        do { self.file = try AtomicFile(path, mode: 0o600, temporaryName: .suffix(".part")) } catch {
            throw BackupError(error)
        }
    }

    /// Appends `buffer` and says where it begins.
    @discardableResult
    func append(_ buffer: ByteBuffer) throws(BackupError) -> UInt64 {
        defer { self.bytes += UInt64(buffer.readableBytes) }
        self.waiting.writeImmutableBuffer(buffer)
        if self.waiting.readableBytes >= Self.bufferBytes { try self.flush() }
        return self.bytes
    }

    /// Reads back what was appended.
    func read(at offset: UInt64, length: Int) throws(BackupError) -> ByteBuffer {
        try self.flush()
        return try readBytes(self.file.descriptor, self.path, at: offset, length: length)
    }

    private func flush() throws(BackupError) {
        do { try self.file.append(self.waiting.readableBytesView) } catch { throw BackupError(error) }
        self.waiting.withUnsafeReadableBytes { self.hash.add($0) }
        self.waiting.clear()
    }

    /// Syncs the file and gives it its name: `start`, the hash and `end`.
    func finish(_ directory: String, _ start: String, _ end: String) throws(BackupError) -> String {
        try self.flush()
        let name = "\(start)-\(self.hash.text)\(end)"
        // `BackupDirectory.finish` syncs the directory once, before it writes the receipt.
        do { try self.file.commit(as: "\(directory)/\(name)", directorySync: .deferred) } catch {
            throw BackupError(error)
        }
        return name
    }

    /// Removes the unfinished file.
    func discard() { self.file.discard() }
}

/// A file of a backup that is read. Safe from any thread.
final class FileReader: Sendable {
    private let path: String
    private let descriptor: Int32
    /// Its length.
    let bytes: UInt64

    /// Opens `path`.
    init(_ path: String) throws(BackupError) {
        self.path = path
        self.descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard self.descriptor >= 0 else { throw BackupError("open", path) }
        var status = stat()
        self.bytes = fstat(self.descriptor, &status) == 0 ? UInt64(clamping: status.st_size) : 0
    }

    deinit { close(self.descriptor) }

    /// That many bytes; fails when there are fewer.
    func read(at offset: UInt64, length: Int) throws(BackupError) -> ByteBuffer {
        guard offset <= self.bytes, UInt64(length) <= self.bytes - offset else {
            throw BackupError("\(self.path) is truncated")
        }
        return try readBytes(self.descriptor, self.path, at: offset, length: length)
    }

    /// The hash of all of it.
    func hash() throws(BackupError) -> String {
        let hash = FileHash()
        var offset: UInt64 = 0
        while offset < self.bytes {
            let piece = try self.read(at: offset, length: Int(min(1 << 20, self.bytes - offset)))
            piece.withUnsafeReadableBytes { hash.add($0) }
            offset += UInt64(piece.readableBytes)
        }
        return hash.text
    }
}

private func readBytes(
    _ descriptor: Int32, _ path: String, at offset: UInt64, length: Int
) throws(BackupError) -> ByteBuffer {
    var buffer = ByteBuffer()
    while buffer.readableBytes < length {
        let wanted = length - buffer.readableBytes
        let place = off_t(offset) + off_t(buffer.readableBytes)
        let count = buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: wanted) { bytes in
            max(0, pread(descriptor, bytes.baseAddress, wanted, place))
        }
        guard count > 0 else { throw BackupError("cannot read \(path) completely") }
    }
    return buffer
}
