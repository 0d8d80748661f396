import Glibc
import GyreSystem

/// Truncates incomplete writes from the end of LevelDB's write-ahead logs, before LevelDB reads them.
///
/// Logs are preallocated (`CLevelDBEnvironment`), so after a crash a log ends in zeros. These may follow a torn write, of which
/// any subset of pages reached the disk. LevelDB recognizes a torn write only if the file ends in the middle of a
/// record. It treats any other invalid record as corruption and refuses to open the store.
///
/// Torn writes and corruption can be distinguished because there is one writer. It either begins a write after the
/// previous one is synced, or records the number of unsynced changes in an `UnsyncedMarker`. An invalid record is
/// therefore corruption if a later write shows that it had been synced, and otherwise ends the log. A corrupt log does
/// not open. A value may contain bytes that resemble the start of a write, so a later write counts only if its sequence
/// number is plausible.
///
/// A last record that is invalid was torn only if one of its sectors was never written, and so has only zeros. Otherwise
/// the disk has damaged it, which `StoreRepair` records as a gap.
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

    /// The smallest unit that a disk writes completely or not at all.
    private static let sectorBytes = 512

    /// What follows the valid records of a log.
    enum Ending {
        /// Nothing, or a write that never reached the disk completely and so was never acknowledged.
        case intact
        /// A write that was completely on the disk, and may have been acknowledged.
        case corruptLastWrite
        /// An invalid record, followed by a write which shows that it had been synced.
        case corrupt
    }

    struct Contents {
        let ending: Ending
        /// Where the last valid record ends.
        let validBytes: Int
        /// Where the last complete write ends.
        let writtenBytes: Int
        /// The sequence numbers of the complete writes; nil if there are none.
        let sequenceNumbers: Range<UInt64>?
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
        var remains = 0
        for name in Files.names(inDirectory: path) where name.hasSuffix(".log") {
            remains += try self.cut(path + "/" + name)
        }
        return remains
    }

    /// Reads a log. Returns nil if it does not exist.
    static func contents(ofFile path: String) throws(FileError) -> Contents? {
        try Files.read(path, bytesMax: self.logBytesMax)?.withUnsafeBytes { self.contents(of: $0) }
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
        let contents = bytes.withUnsafeBytes { self.contents(of: $0) }
        // LevelDB would silently skip a record whose length is zero or reaches beyond the end of the file.
        guard contents.ending != .corrupt else {
            throw FileError(
                "recover", path, because: "the log is corrupt: synced writes at byte \(contents.validBytes) are lost")
        }
        let end = contents.writtenBytes
        guard end < count else { return 0 }
        let remains = bytes[end...].lastIndex { $0 != 0 }.map { $0 + 1 - end } ?? 0
        guard ftruncate(descriptor, off_t(end)) == 0 else { throw FileError("truncate", path) }
        guard fsync(descriptor) == 0 else { throw FileError("sync", path) }
        return remains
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
        let length = self.length(at: position, in: log)
        guard self.fitsBlock(length, at: position) else { return nil }
        let isFollowed = (position + 1..<log.count).contains { self.record(at: $0, in: log) != nil }
        return position + self.headBytes + length > log.count && !isFollowed ? writes : nil
    }

    static func contents(of log: UnsafeRawBufferPointer) -> Contents {
        var position = 0
        var whole = 0
        var isWithin = false
        var numbers: Range<UInt64>?
        var current: WriteHead?
        while true {
            let left = self.blockBytes - position % self.blockBytes
            if left < self.headBytes {
                position += left
                continue
            }
            guard let record = self.record(at: position, in: log), record.kind.begins != isWithin else { break }
            if record.kind.begins { current = self.head(of: record, in: log) }
            position = record.end
            isWithin = record.kind == .first || record.kind == .middle
            guard !isWithin else { continue }
            whole = position
            guard let current else { continue }
            let first = numbers?.lowerBound ?? current.number
            numbers = first..<max(first, current.number &+ UInt64(current.count))
        }
        let ending: Ending =
            self.wasSynced(at: position, number: numbers?.upperBound, in: log)
            ? .corrupt : self.isTorn(at: position, in: log) ? .intact : .corruptLastWrite
        return Contents(ending: ending, validBytes: position, writtenBytes: whole, sequenceNumbers: numbers)
    }

    /// Whether a part of the invalid record at `position` never reached the disk.
    private static func isTorn(at position: Int, in log: UnsafeRawBufferPointer) -> Bool {
        guard position + self.headBytes <= log.count else { return true }
        let length = self.length(at: position, in: log)
        // A damaged length could extend the record into the zeros that follow it.
        if (0..<16).contains(where: { self.record(at: position, length: length ^ 1 << $0, in: log) != nil }) {
            return false
        }
        let end = position + self.headBytes + (self.fitsBlock(length, at: position) ? length : 0)
        guard end <= log.count else { return true }
        return stride(from: position - position % self.sectorBytes, to: end, by: self.sectorBytes).contains { sector in
            log[max(sector, position)..<min(sector + self.sectorBytes, log.count)].allSatisfy { $0 == 0 }
        }
    }

    private static func length(at position: Int, in log: UnsafeRawBufferPointer) -> Int {
        Int(log[position + 4]) | Int(log[position + 5]) << 8
    }

    private static func fitsBlock(_ length: Int, at position: Int) -> Bool {
        position % self.blockBytes + self.headBytes + length <= self.blockBytes
    }

    /// The record at `position`, or nil if there is no valid record with a correct checksum.
    private static func record(at position: Int, length: Int? = nil, in log: UnsafeRawBufferPointer) -> Record? {
        guard position + self.headBytes <= log.count else { return nil }
        guard let kind = Kind(rawValue: log[position + 6]) else { return nil }
        let length = length ?? self.length(at: position, in: log)
        let end = position + self.headBytes + length
        guard end <= log.count, self.fitsBlock(length, at: position) else { return nil }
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
