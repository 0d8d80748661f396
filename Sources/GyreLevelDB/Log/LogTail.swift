import Glibc
import GyreSystem

/// Cuts off what a crash left at the end of LevelDB's write-ahead logs, before LevelDB reads them.
///
/// A log is longer than what was written to it (`CLevelLog`), so after a crash it ends in zeros, and before them may stand a
/// write that was under way: some of its pages, in any order. LevelDB takes the end of a file in mid-record for such a write,
/// and anything else that does not fit for damage, which it refuses to open.
///
/// The two can be distinguished because there is one writer. It either begins a write after the previous one is synced, or
/// says in an `UnsyncedMarker` how many changes are not synced yet. An invalid record is therefore damage if a later write
/// shows that it had been synced, and otherwise ends the log. A damaged log does not open. A value may hold bytes
/// that look like the beginning of a write, so one counts only if LevelDB would have numbered it as it is.
/// The format of logs: LevelDB, `doc/log_format.md`; that of writes: `db/write_batch.cc`.
enum LogTail {
    /// Records never cross the border of two blocks.
    static let blockBytes = 32 << 10
    /// Checksum, length and type.
    static let headBytes = 7
    /// What each write begins with: the number of its first change (8 bytes) and how many changes it has (4), little-endian.
    static let writeHeadBytes = 12
    /// Logs above this size are left as they are: no log of ours becomes that long, since it is replaced when the write
    /// buffer is full.
    static let logBytesMax = 1 << 30

    private enum Kind: UInt8 {
        case full = 1
        case first = 2
        case middle = 3
        case last = 4

        /// Whether a write begins with it.
        var begins: Bool { self == .full || self == .first }
    }

    private struct Record {
        let kind: Kind
        let start: Int
        let end: Int
    }

    private enum Verdict {
        /// The last whole write ends here.
        case ends(at: Int)
        /// The record here is invalid, although it had been synced.
        case damaged(at: Int)
    }

    private struct WriteHead {
        /// The sequence number of the first change.
        let number: UInt64
        let count: UInt32
        /// The number in its `UnsyncedMarker`, if it has one.
        let unsyncedChanges: UInt64?

        /// Whether this write began after the change with the sequence number `change` was synced. That number is nil for
        /// the first change of a log.
        func followsSync(ofChange change: UInt64?, logBytes: Int) -> Bool {
            guard let change else { return self.unsyncedChanges == nil }
            // The changes in between take at least one byte each.
            guard self.number >= change, self.number - change <= UInt64(logBytes) else { return false }
            guard let unsyncedChanges = self.unsyncedChanges else { return true }
            return self.number - change > unsyncedChanges
        }
    }

    /// Shortens every log in `directory` to its last whole write. A directory without any is no error. The number of bytes
    /// of writes that were cut off; not of the zeros behind them.
    static func cut(inDirectory path: String) throws(FileError) -> Int {
        guard let directory = opendir(path) else { return 0 }
        defer { closedir(directory) }
        var remains = 0
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) { name in
                name.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name.hasSuffix(".log") { remains += try self.cut(path + "/" + name) }
        }
        return remains
    }

    private static func cut(_ path: String) throws(FileError) -> Int {
        let descriptor = open(path, O_RDWR | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw FileError("stat", path) }
        let count = Int(status.st_size)
        guard count > 0, count <= self.logBytesMax else { return 0 }
        // Read and not mapped: a sector that cannot be read is then an error and not a signal.
        let bytes = try Files.read(path, bytesMax: count) ?? []
        let end: Int
        switch bytes.withUnsafeBytes({ self.verdict(on: $0) }) {
        case .ends(let position): end = position
        case .damaged(let position):
            // LevelDB takes a record without a length and a type for preallocated space, and silently skips its block.
            guard bytes.dropFirst(position + 4).starts(with: [0, 0, 0]) else { return 0 }
            throw FileError("recover", path, because: "the log is corrupt: synced writes at byte \(position) are lost")
        }
        guard end < count else { return 0 }
        let remains = bytes[end...].lastIndex { $0 != 0 }.map { $0 + 1 - end } ?? 0
        guard ftruncate(descriptor, off_t(end)) == 0 else { throw FileError("truncate", path) }
        guard fsync(descriptor) == 0 else { throw FileError("sync", path) }
        return remains
    }

    /// How long the log is without the write that was cut off; all of it when it is whole, or damaged elsewhere.
    static func end(of log: UnsafeRawBufferPointer) -> Int {
        if case .ends(let position) = self.verdict(on: log) { position } else { log.count }
    }

    private static func verdict(on log: UnsafeRawBufferPointer) -> Verdict {
        var position = 0
        var whole = 0
        var isWithin = false
        /// The number of the first change after the last whole write.
        var number: UInt64?
        var next: UInt64?
        while true {
            let left = self.blockBytes - position % self.blockBytes
            if left < self.headBytes {
                position += left
                continue
            }
            guard let record = self.record(at: position, in: log), record.kind.begins != isWithin else { break }
            if record.kind.begins { next = self.head(of: record, in: log).map { $0.number &+ UInt64($0.count) } }
            position = record.end
            isWithin = record.kind == .first || record.kind == .middle
            guard !isWithin else { continue }
            whole = position
            if let next { number = next }
        }
        return self.wasSynced(at: position, number: number, in: log) ? .damaged(at: position) : .ends(at: whole)
    }

    /// The record at `position`, if it is one, with the right checksum.
    private static func record(at position: Int, in log: UnsafeRawBufferPointer) -> Record? {
        guard position + self.headBytes <= log.count else { return nil }
        guard let kind = Kind(rawValue: log[position + 6]) else { return nil }
        let length = Int(log[position + 4]) | Int(log[position + 5]) << 8
        let end = position + self.headBytes + length
        guard end <= log.count, position % self.blockBytes + self.headBytes + length <= self.blockBytes else {
            return nil
        }
        let noted = log.loadUnaligned(fromByteOffset: position, as: UInt32.self)
        let checked = UnsafeRawBufferPointer(rebasing: log[(position + 6)..<end])
        guard UInt32(littleEndian: noted) == CRC32C.masked(CRC32C.of(checked)) else { return nil }
        return Record(kind: kind, start: position + self.headBytes, end: end)
    }

    /// The head of the write that begins with `record`, which may span several records; nil when they are not there.
    private static func head(of record: Record, in log: UnsafeRawBufferPointer) -> WriteHead? {
        let wanted = self.writeHeadBytes + UnsyncedMarker.bytes
        var bytes = Array(log[record.start..<record.end].prefix(wanted))
        var part = record
        while bytes.count < wanted, part.kind == .first || part.kind == .middle {
            let left = self.blockBytes - part.end % self.blockBytes
            let position = left < self.headBytes ? part.end + left : part.end
            guard let following = self.record(at: position, in: log), !following.kind.begins else { return nil }
            bytes += log[following.start..<following.end].prefix(wanted - bytes.count)
            part = following
        }
        guard bytes.count >= self.writeHeadBytes else { return nil }
        let unsyncedChanges = UnsyncedMarker.unsyncedChanges(before: bytes[self.writeHeadBytes...])
        return bytes.withUnsafeBytes { head in
            WriteHead(
                number: UInt64(littleEndian: head.loadUnaligned(fromByteOffset: 0, as: UInt64.self)),
                count: UInt32(littleEndian: head.loadUnaligned(fromByteOffset: 8, as: UInt32.self)),
                unsyncedChanges: unsyncedChanges)
        }
    }

    /// Whether a write anywhere after `position` began when the write at `position` had been synced. The lengths in that
    /// write cannot be trusted, so every byte is tried. `number` is that of its first change, if it is known.
    private static func wasSynced(at position: Int, number: UInt64?, in log: UnsafeRawBufferPointer) -> Bool {
        var candidate = position + 1
        while candidate + self.headBytes <= log.count {
            if let kind = Kind(rawValue: log[candidate + 6]), kind.begins,
                let record = self.record(at: candidate, in: log), let head = self.head(of: record, in: log),
                head.followsSync(ofChange: number, logBytes: log.count)
            {
                return true
            }
            candidate += 1
        }
        return false
    }
}
