import Glibc
import GyreBase
import GyreStorage
import NIOCore
import Synchronization

/// Reads the sorted indexes. Any thread may do this.
extension LevelDBEngine {
    /// A scan that needs more CPU time than this, in nanoseconds, has stepped over thousands of deleted entries.
    private static let slowScan: Int64 = 2_000_000

    /// Returns the first `countMax` entries of `range`, or `refused(.corrupt)` if the scan meets a damaged block.
    func entries(in range: IndexRange, countMax: Int) throws(StorageFailure) -> StorageOutcome {
        let began = Self.threadTime
        defer {
            if Self.threadTime - began > Self.slowScan {
                let whole = SortedIndex.key(of: ByteBuffer(), in: range.bucket, index: range.index)
                self.counters.slowIndex.withLock { $0 = whole }
            }
        }
        do { return .indexed(try self.page(of: range, countMax: countMax)) } catch {
            try self.note(failedScan: error)
            return .refused(.corrupt)
        }
    }

    private func page(of range: IndexRange, countMax: Int) throws(LookupError) -> IndexPage {
        func key(_ position: ByteBuffer) -> ByteBuffer {
            SortedIndex.key(of: position, in: range.bucket, index: range.index)
        }
        let prefix = key(ByteBuffer())
        let first = Array(buffer: key(range.lower))
        let end = Array(buffer: range.upper.map(key) ?? prefix.afterPrefix ?? prefix)
        let cursor = try self.database.cursor()
        if range.isReversed {
            end.withUnsafeBytes { cursor.seek(before: $0) }
        } else {
            first.withUnsafeBytes { cursor.seek($0) }
        }

        // All positions share one buffer.
        var positions = ByteBuffer()
        var found: [(length: Int, sizeClass: UInt8)] = []
        var isCutOff = false
        while cursor.isValid {
            let key = cursor.key
            guard range.isReversed ? !key.lexicographicallyPrecedes(first) : key.lexicographicallyPrecedes(end) else {
                break
            }
            isCutOff = found.count == countMax
            if isCutOff { break }
            let length = positions.writeBytes(UnsafeRawBufferPointer(rebasing: key.dropFirst(prefix.readableBytes)))
            found.append((length, cursor.value.first ?? 0))
            if range.isReversed { cursor.previous() } else { cursor.next() }
        }
        try cursor.check()
        let entries = found.compactMap { length, sizeClass in
            positions.readSlice(length: length).map { IndexEntry(position: $0, sizeClass: sizeClass) }
        }
        return IndexPage(entries: entries, isCutOff: isCutOff)
    }

    /// The CPU time of the calling thread in nanoseconds. Unlike elapsed time, it excludes waits for the disk.
    private static var threadTime: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
