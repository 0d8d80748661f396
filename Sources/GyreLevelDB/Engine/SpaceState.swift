import GyreBase
import GyreStorage
import NIOCore
import Synchronization

/// Reclaims the disk space of overwritten and deleted records. Confined to the `gyre-space` thread.
///
/// LevelDB compacts only when new writes arrive, so an idle store would keep deleted data forever. When the tables are
/// much larger than the live data and writes are few, this type runs a round, which compacts the whole store slice by
/// slice.
struct SpaceState {
    /// The compaction policy, as pure functions.
    enum Rule {
        /// The minimum amount of garbage that justifies a round. It equals the size of a memtable.
        static let garbageMin: Int64 = 8 << 20

        /// Whether a round is due, given the bytes of all tables and of the live data.
        static func isDue(tables: Int64, live: Int64) -> Bool {
            let garbage = tables - live
            return garbage >= self.garbageMin && garbage >= tables / 4
        }

        /// On a full disk, compaction is due as soon as the obsolete data amounts to one table.
        static func isDue(tables: Int64, live: Int64, onFull disk: DiskRoom) -> Bool {
            tables - live >= disk.tableBytes
        }

        /// Whether the disk has room to compact a slice. A compaction that runs out of space would stop all writes.
        /// Its output is never larger than the live data.
        static func hasRoom(on disk: DiskRoom, live: Int64) -> Bool {
            disk.freeBytes >= min(disk.compactionBytes / 2, UInt64(clamping: live) + 2 * disk.tableBytes)
        }

        /// Corrects the estimate of live bytes after a round that left `tables` bytes, and during which `made` bytes
        /// became garbage. All other remaining bytes cannot be reclaimed, so they count as live. Otherwise rounds would
        /// repeat forever. The estimate is capped at the size of the tables plus the data that is still in memory.
        static func live(_ counted: Int64, tables: Int64, made: Int64, memory: Int64) -> Int64 {
            min(max(counted, tables - made), tables + memory)
        }
    }

    /// The pause between two checks, and between two slices of a round, in nanoseconds.
    static let lookInterval: Int64 = 1_000_000_000
    static let sliceInterval: Int64 = 50_000_000
    /// The pause after a round, as a multiple of the round's duration.
    private static let restFactor: Int64 = 4
    /// The same for the compaction of deleted entries, which a queue with steady deletes requests again and again.
    private static let rangeRestFactor: Int64 = 20
    /// The approximate number of tables in a slice. Compacting it temporarily needs the same amount of free space.
    private static let sliceTables: Int64 = 4
    /// Above this size, LevelDB compacts level 1 into level 2 by itself.
    private static let levelOneBytesMax = 10 << 20
    /// The interval between flushes on a full disk, with and without ongoing writes.
    private static let flushInterval: Int64 = 3_000_000_000
    private static let idleFlushInterval: Int64 = 60_000_000_000
    /// No round begins if more than this was written since the last check, because LevelDB then compacts by itself.
    private static let calmBytes: Int64 = 1 << 20
    /// With this much free space, freeing value files can wait: the space lasts several seconds at any write rate.
    private static let plentyBytes: UInt64 = 8 << 30

    private let engine: LevelDBEngine
    /// The remaining slices of the current round, in reverse order.
    private var slices: [(first: ByteBuffer, last: ByteBuffer)] = []
    private var madeBefore: Int64 = 0
    private var began: Int64 = 0
    /// Whether the round began on a full disk. Clients may still be deleting then, so the next round follows without a
    /// pause.
    private var isUrgent = false
    private var restsUntil: Int64 = 0
    private var rangeRestsUntil: Int64 = 0
    private var writtenBefore: Int64
    private var flushedAt: Int64 = 0
    private var commitsAtFlush: UInt64 = 0
    /// Whether a view was open at the last step.
    private var hadViews = false

    /// `engine` must stay open while this value is in use.
    init(_ engine: LevelDBEngine) {
        self.engine = engine
        self.writtenBefore = engine.counters.liveBytes.load(ordering: .relaxed)
    }

    /// Checks whether a round is due, or compacts one slice. Returns the delay until the next call, in nanoseconds.
    mutating func step() -> Int64 {
        let room = self.engine.room
        // An I/O error is ignored here. Requests that need the disk will detect it.
        try? self.engine.sweepValues(mayWait: room.map { $0.freeBytes >= Self.plentyBytes } ?? false)
        let database = self.engine.database
        // An open `StoreView` keeps the input of every compaction on the disk, so a round would only take more space.
        guard self.engine.views.isEmpty else {
            self.hadViews = true
            return Self.lookInterval
        }
        let fullDisk = room.flatMap { $0.refusesPuts(already: true) ? $0 : nil }
        let live = self.engine.counters.liveBytes.load(ordering: .relaxed)
        // LevelDB's own compactions have priority, and a nearly full disk has no room for both versions of a table. A
        // slice would run ahead of those compactions and rewrite all of level 1, which could then outgrow the disk
        // space reserved for compaction.
        let isCalm =
            database.levelZeroTables <= TablePace.levelZeroCalm && database.levelOneBytes <= Self.levelOneBytesMax
        let mayMerge = isCalm && room.map { Rule.hasRoom(on: $0, live: live) } ?? true
        if fullDisk != nil, mayMerge { self.flushIfDue() }
        if self.hadViews, room.map({ $0.freeBytes >= 2 * self.engine.options.writeBufferBytes }) ?? true {
            // LevelDB deletes the tables that a view has kept only at its next flush or compaction.
            database.flush()
            self.hadViews = false
        }
        if mayMerge { self.compactDeletedRange() }
        if self.slices.isEmpty { self.beginRoundIfDue(on: fullDisk) }
        guard mayMerge, let slice = self.slices.popLast() else { return Self.lookInterval }
        // Clients are waiting for free space, so the compaction thread is not throttled.
        if fullDisk != nil { database.setTablesBehind(true) }
        database.compact(from: slice.first, to: slice.last)
        if self.slices.isEmpty { self.endRound() }
        return Self.sliceInterval
    }

    /// Drops the deleted entries over which a query or a listing has had to step.
    private mutating func compactDeletedRange() {
        let began = Mailbox.clock
        guard began >= self.rangeRestsUntil, let range = self.engine.takeDeletedRange() else { return }
        self.engine.database.compact(from: range.first, to: range.last)
        let now = Mailbox.clock
        self.rangeRestsUntil = now + (now - began) * Self.rangeRestFactor
    }

    /// Frees the files that LevelDB keeps until its memtable is full, which on a full disk may never happen. These are
    /// the log, and any input of a compaction that a reader was still using when the compaction ended.
    private mutating func flushIfDue() {
        let commits = self.engine.counters.commits.load(ordering: .relaxed)
        let interval = commits == self.commitsAtFlush ? Self.idleFlushInterval : Self.flushInterval
        guard Mailbox.clock - self.flushedAt >= interval else { return }
        self.engine.database.flush()
        self.flushedAt = Mailbox.clock
        self.commitsAtFlush = commits
    }

    private mutating func beginRoundIfDue(on fullDisk: DiskRoom?) {
        let counters = self.engine.counters
        let live = counters.liveBytes.load(ordering: .relaxed)
        let made = counters.garbageMade.load(ordering: .relaxed)
        // Live bytes plus garbage is the total that has been written.
        let isCalm = live + made - self.writtenBefore <= Self.calmBytes
        self.writtenBefore = live + made
        guard fullDisk != nil || isCalm && Mailbox.clock >= self.restsUntil else { return }
        let tables = self.engine.database.tableBytes
        guard
            fullDisk.map({ Rule.isDue(tables: tables, live: live, onFull: $0) })
                ?? Rule.isDue(tables: tables, live: live)
        else { return }
        self.madeBefore = made
        self.began = Mailbox.clock
        self.isUrgent = fullDisk != nil
        let sliceBytes = Self.sliceTables * Int64(self.engine.options.tableBytes)
        self.slices = Self.slices(count: Int(tables / sliceBytes) + 1)
    }

    private mutating func endRound() {
        let counters = self.engine.counters
        let live = counters.liveBytes.load(ordering: .relaxed)
        let corrected = Rule.live(
            live, tables: self.engine.database.tableBytes,
            made: counters.garbageMade.load(ordering: .relaxed) - self.madeBefore,
            memory: Int64(self.engine.options.writeBufferBytes) * 2)
        // Add the difference, because the writer updates the counter concurrently.
        counters.liveBytes.wrappingAdd(corrected - live, ordering: .relaxed)
        let now = Mailbox.clock
        self.restsUntil = self.isUrgent ? now : now + (now - self.began) * Self.restFactor
    }

    /// Divides the whole store into slices, with `count` token ranges for the objects. The result is in reverse order.
    private static func slices(count: Int) -> [(first: ByteBuffer, last: ByteBuffer)] {
        let step = UInt64.max / UInt64(count)
        var bounds = (0..<UInt64(count)).map { StorageKey.lowerBound(of: Token(rawValue: $0 * step)) }
        bounds.append(ByteBuffer(bytes: [StorageTable.hints.rawValue]))
        bounds.append(ByteBuffer(bytes: [.max]))
        return zip(bounds, bounds.dropFirst()).map { (first: $0, last: $1) }.reversed()
    }
}
