import Glibc
import GyreBase
import GyreStorage
import NIOCore
import Synchronization

/// Finds the deleted entries that slow down listings, so that `SpaceState` can compact them.
///
/// A LevelDB iterator has no upper bound. After a flush, a listing of one key would therefore step over every deleted
/// entry up to the next key that exists, and a small store never has enough garbage for a compaction of its own.
extension LevelDBEngine {
    /// A move of a cursor that takes more nanoseconds has waited, or has stepped over thousands of deleted entries.
    private static let slowMove: Int64 = 1_000_000

    /// The CPU time of the calling thread in nanoseconds. Unlike elapsed time, it excludes waits for the disk.
    static var threadTime: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }

    /// Like `scan(from:_:)`, but records where a slow move began.
    func timedScan(
        from start: ByteBuffer, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> ScanStep
    ) throws(StorageFailure) -> Bool {
        var origin = start
        var movedAt = Mailbox.clock
        func noteIfSlow() {
            guard Mailbox.clock - movedAt > Self.slowMove else { return }
            self.counters.slowMoveOrigin.withLock { [origin] in $0 = origin }
        }
        let isIntact = try self.scan(from: start) { key, value in
            noteIfSlow()
            let step = body(key, value)
            if case .skip(let target) = step {
                origin = target
            } else {
                origin.clear(minimumCapacity: key.count)
                origin.writeBytes(key)
            }
            movedAt = Mailbox.clock
            return step
        }
        noteIfSlow()
        return isIntact
    }

    /// Returns the keys between which a scan has had to step over many deleted entries, or nil if there are none.
    func takeDeletedRange() -> (first: ByteBuffer, last: ByteBuffer)? {
        if let prefix = self.counters.slowIndex.withLock({ exchange(&$0, with: nil) }) {
            return (prefix, prefix.afterPrefix ?? prefix)
        }
        // Without a cursor, the next slow listing repeats the request.
        guard let origin = self.counters.slowMoveOrigin.withLock({ exchange(&$0, with: nil) }),
            let cursor = try? self.database.cursor()
        else { return nil }
        // Repeat the move, because only its CPU time tells deleted entries from a slow disk or a busy processor.
        let began = Self.threadTime
        origin.withUnsafeReadableBytes { cursor.seek($0) }
        if cursor.isValid, cursor.key.elementsEqual(origin.readableBytesView) { cursor.next() }
        guard Self.threadTime - began > Self.slowMove else { return nil }
        return (origin, cursor.isValid ? ByteBuffer(bytes: cursor.key) : ByteBuffer(bytes: [.max]))
    }
}
