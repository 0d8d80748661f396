import Glibc
import GyreSystem

/// Truncates incomplete writes from the end of LevelDB's write-ahead logs, before LevelDB reads them.
///
/// Logs are preallocated (`CLevelLog`), so after a crash a log ends in zeros. These may follow a torn write, of which
/// any subset of pages reached the disk. LevelDB recognizes a torn write only if the file ends in the middle of a
/// record. It treats any other invalid record as corruption and refuses to open the store.
///
/// Torn writes and corruption can be distinguished because there is one writer. It either begins a write after the
/// previous one is synced, or records the number of unsynced changes in an `UnsyncedMarker`. An invalid record is
/// therefore corruption if a later write shows that it had been synced, and otherwise ends the log. A corrupt log does
/// not open. A value may contain bytes that resemble the start of a write, so a later write counts only if its sequence
/// number is plausible.
///
/// LevelDB describes the format of logs in `doc/log_format.md`, and the format of writes in `db/write_batch.cc`.
enum LogTail {
    /// The size of a log block. Records never cross a block boundary.
    static let blockBytes = 32 << 10
    /// The size of a record's header: checksum, length and type.
    static let headBytes = 7
    /// The size of a write's header: the first sequence number (8 bytes) and the number of changes (4), both
    /// little-endian.
    static let writeHeadBytes = 12
    /// Larger logs are left untouched. Gyre's logs never grow this large, because a log is replaced when the write
    /// buffer is full.
    static let logBytesMax = 1 << 30

    private enum Kind: UInt8 {
        case full = 1
        case first = 2
        case middle = 3
        case last = 4

        /// Whether a record of this kind begins a write.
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
        /// The count in the write's `UnsyncedMarker`, if it has one.
        let unsyncedChanges: UInt64?

        /// Whether this write began after the change with the sequence number `change` was synced. Pass nil for the
        /// first change of a log, whose number is unknown.
        func followsSync(ofChange change: UInt64?, logBytes: Int) -> Bool {
            guard let change else { return self.unsyncedChanges == nil }
            // Reject an implausible number: each change takes at least one byte of the log.
            guard self.number >= change, self.number - change <= UInt64(logBytes) else { return false }
            guard let unsyncedChanges = self.unsyncedChanges else { return true }
            return self.number - change > unsyncedChanges
        }
    }

    /// Truncates every log in the directory after its last complete write. A directory without logs is not an error.
    /// Returns the number of bytes that were removed, not counting trailing zeros.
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
        // The log is read instead of mapped, so that an unreadable sector causes an error and not a signal.
        let bytes = try Files.read(path, bytesMax: count) ?? []
        let end: Int
        switch bytes.withUnsafeBytes({ self.verdict(on: $0) }) {
        case .ends(let position): end = position
        case .damaged(let position):
            // LevelDB would silently skip a record whose length is zero or reaches beyond the end of the file.
            throw FileError("recover", path, because: "the log is corrupt: synced writes at byte \(position) are lost")
        }
        guard end < count else { return 0 }
        let remains = bytes[end...].lastIndex { $0 != 0 }.map { $0 + 1 - end } ?? 0
        guard ftruncate(descriptor, off_t(end)) == 0 else { throw FileError("truncate", path) }
        guard fsync(descriptor) == 0 else { throw FileError("sync", path) }
        return remains
    }

    /// The length of the log without its torn write. For a corrupt log, this is the full length.
    static func end(of log: UnsafeRawBufferPointer) -> Int {
        if case .ends(let position) = self.verdict(on: log) { position } else { log.count }
    }

    /// The contents of the complete writes of a log that is not preallocated, such as the manifest. Returns nil if
    /// anything but an incomplete last record follows them.
    static func writes(in log: UnsafeRawBufferPointer) -> [[UInt8]]? {
        var writes: [[UInt8]] = []
        var current: [UInt8] = []
        var position = 0
        while position < log.count {
            let left = self.blockBytes - position % self.blockBytes
            if left < self.headBytes {
                position += left
                continue
            }
            guard let record = self.record(at: position, in: log) else { break }
            if record.kind.begins { current = [] }
            current += log[record.start..<record.end]
            if record.kind == .full || record.kind == .last { writes.append(current) }
            position = record.end
        }
        guard position + self.headBytes <= log.count, log[position...].contains(where: { $0 != 0 }) else {
            return writes
        }
        let length = Int(log[position + 4]) | Int(log[position + 5]) << 8
        let isFollowed = (position + 1..<log.count).contains { self.record(at: $0, in: log) != nil }
        return position + self.headBytes + length > log.count && !isFollowed ? writes : nil
    }

    private static func verdict(on log: UnsafeRawBufferPointer) -> Verdict {
        var position = 0
        var whole = 0
        var isWithin = false
        /// The sequence number of the first change after the last complete write.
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

    /// The record at `position`, or nil if there is no valid record with a correct checksum.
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

    /// The header of the write that begins with `record`. It may span several records, and is nil if one of them is
    /// missing.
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

    /// Whether any later write began after the write at `position` had been synced. The lengths in the invalid write
    /// cannot be trusted, so every offset is tried. `number` is the first sequence number of that write, if known.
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
