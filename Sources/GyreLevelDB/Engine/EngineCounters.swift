import GyreBase
import GyreStorage
import NIOCore
import Synchronization

/// The engine's counters, which any thread may read.
final class EngineCounters: Sendable {
    let keys = Atomic<UInt64>(0)
    let tombstones = Atomic<UInt64>(0)
    let corruptRecords = Atomic<UInt64>(0)
    let commits = Atomic<UInt64>(0)
    let committedWrites = Atomic<UInt64>(0)
    let falsePositives = Atomic<UInt64>(0)
    /// The approximate size on disk of the live records, and of the records replaced or removed since startup.
    let liveBytes = Atomic<Int64>(0)
    let garbageMade = Atomic<Int64>(0)
    /// A lower bound on the expiry times in the expiry index, at which scans for expired objects begin. Without it,
    /// LevelDB would step over each removed entry at the front of the index that has not been compacted yet.
    /// It is not an `Atomic<UInt64>`, whose `min` compares the numbers as signed in Swift 6.
    let firstExpiry = Mutex(Ending.firstExpiry)
    /// The common prefix of the storage keys of a sorted index whose scan was slow, until its compaction begins.
    let slowIndex = Mutex<ByteBuffer?>(nil)
    /// The storage key at which the latest slow move of a listing began, until that move has been examined.
    let slowMoveOrigin = Mutex<ByteBuffer?>(nil)
    let setAsideCount = Atomic<Int>(0)
    let hasUnsavedFile = Atomic<Bool>(false)
    private let hints = Mutex(HintTotals())
    private let groups = Mutex(CommitFigures())
    private let lastDamage = Mutex<String?>(nil)

    /// Counts a record that is unreadable because LevelDB reports a corrupt file.
    func noteDamage(_ text: String) {
        self.corruptRecords.wrappingAdd(1, ordering: .relaxed)
        self.lastDamage.withLock { $0 = text }
    }

    /// Records damage to a file that no request has met.
    func noteDamagedFile(_ text: String) { self.lastDamage.withLock { $0 = $0 ?? text } }

    /// LevelDB's most recent corruption message.
    var damage: String? { self.lastDamage.withLock { $0 } }

    /// Counts one group commit.
    func noteCommit(nanoseconds: Int64, writes: Int) {
        self.groups.withLock { figures in
            figures.microseconds.record(UInt64(clamping: nanoseconds / 1_000))
            figures.writes.record(UInt64(writes))
            if nanoseconds >= CommitFigures.stallNanoseconds { figures.stalls &+= 1 }
        }
    }

    var commitFigures: CommitFigures { self.groups.withLock { $0 } }

    /// Publishes the totals of hints.
    func set(_ totals: HintTotals) { self.hints.withLock { $0 = totals } }

    /// The totals of hints last published.
    var hintTotals: HintTotals { self.hints.withLock { $0 } }

    /// Publishes the counts of objects.
    func set(_ counts: ObjectCounts) {
        self.keys.store(counts.keys, ordering: .relaxed)
        self.tombstones.store(counts.tombstones, ordering: .relaxed)
    }

    /// The counts last published.
    var objectCounts: ObjectCounts {
        var counts = ObjectCounts()
        counts.keys = self.keys.load(ordering: .relaxed)
        counts.tombstones = self.tombstones.load(ordering: .relaxed)
        return counts
    }
}
