import Glibc
import GyreBase
import GyreStorage
import NIOCore
import Synchronization

/// Reads the sorted indexes. Any thread may do this.
extension LevelDBEngine {
    /// A scan that needs more CPU time than this, in nanoseconds, has stepped over thousands of deleted entries.
    private static let slowScan: Int64 = 2_000_000
    /// The size class and the epoch, which precede the copy of a record in the value of an entry.
    static let entryHeadBytes = 5
    private static let usualPageBytes = 16 << 10

    /// Returns the first `countMax` entries of `range`, or `refused(.corrupt)` if the scan meets a damaged block.
    func entries(in range: IndexRange, countMax: Int) throws(StorageFailure) -> StorageOutcome {
        let began = Mailbox.clock
        defer { if Mailbox.clock - began > Self.slowScan { self.noteIfSlow(range, countMax: countMax) } }
        do { return .indexed(try self.page(of: range, countMax: countMax)) } catch {
            try self.note(failedScan: error)
            return .refused(.corrupt)
        }
    }

    /// Repeats a scan that has taken long, and requests a compaction if the cause is CPU time. Reading that clock costs
    /// a system call, which quick scans thus avoid.
    private func noteIfSlow(_ range: IndexRange, countMax: Int) {
        guard self.counters.slowIndex.withLock({ $0 == nil }) else { return }
        let began = Self.threadTime
        guard (try? self.page(of: range, countMax: countMax)) != nil, Self.threadTime - began > Self.slowScan else {
            return
        }
        let whole = SortedIndex.key(of: ByteBuffer(), in: range.bucket, index: range.index)
        self.counters.slowIndex.withLock { $0 = whole }
    }

    private func page(of range: IndexRange, countMax: Int) throws(LookupError) -> IndexPage {
        func key(_ position: ByteBuffer) -> ByteBuffer {
            SortedIndex.key(of: position, in: range.bucket, index: range.index)
        }
        let prefix = key(ByteBuffer())
        let first = key(range.lower)
        let end = range.upper.map(key) ?? prefix.afterPrefix ?? prefix
        let cursor = try self.database.cursor()
        if range.isReversed {
            end.withUnsafeReadableBytes { cursor.seek(before: $0) }
        } else {
            first.withUnsafeReadableBytes { cursor.seek($0) }
        }

        // All positions and copies share one buffer.
        var contents = ByteWriter(capacity: Self.usualPageBytes)
        var found: [(positionBytes: Int, recordBytes: Int, sizeClass: UInt8)] = []
        found.reserveCapacity(min(countMax, IndexPage.entriesMax))
        var isCutOff = false
        while cursor.isValid {
            let key = cursor.key
            guard range.isReversed ? !Self.precedes(key, first) : Self.precedes(key, end) else { break }
            isCutOff = found.count == countMax
            if isCutOff { break }
            let position = UnsafeRawBufferPointer(rebasing: key[prefix.readableBytes...])
            let value = cursor.value
            let record = self.record(in: value)
            contents.writeBytes(position)
            contents.writeBytes(record)
            found.append((position.count, record.count, value.first ?? 0))
            if range.isReversed { cursor.previous() } else { cursor.next() }
        }
        try cursor.check()
        var rest = contents.finish()
        let entries = found.map { entry in
            let position = rest.readSlice(length: entry.positionBytes) ?? ByteBuffer()
            guard entry.recordBytes > 0, let record = rest.readSlice(length: entry.recordBytes) else {
                return IndexEntry(position: position, sizeClass: entry.sizeClass)
            }
            return IndexEntry(position: position, record: record)
        }
        return IndexPage(entries: entries, isCutOff: isCutOff)
    }

    /// The copy of a record in the value of an entry. It is empty if there is none, or if it predates the last salvage,
    /// in which its record may have been lost.
    private func record(in value: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        guard value.count > Self.entryHeadBytes,
            value.loadUnaligned(fromByteOffset: 1, as: UInt32.self).bigEndian == self.entryEpoch
        else { return UnsafeRawBufferPointer(start: nil, count: 0) }
        return UnsafeRawBufferPointer(rebasing: value[Self.entryHeadBytes...])
    }

    private static func precedes(_ key: UnsafeRawBufferPointer, _ other: ByteBuffer) -> Bool {
        other.withUnsafeReadableBytes { other in
            guard let start = key.baseAddress, let otherStart = other.baseAddress else { return false }
            let order = memcmp(start, otherStart, min(key.count, other.count))
            return order < 0 || order == 0 && key.count < other.count
        }
    }
}
