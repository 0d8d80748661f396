import GyreBase
import GyreStorage
import NIOCore
import Synchronization

/// Gives the disk back what records took that were overwritten or removed.
///
/// LevelDB merges tables when new writes come. Without them, what was deleted would stay on the disk for ever. So when the tables hold
/// much more than what lives, and few writes come, they are merged slice by slice, in a round over the whole store. Confined to the
/// thread `gyre-space`.
struct SpaceState {
    /// The rule, apart from everything that it is applied to.
    enum Rule {
        /// Less garbage than a memory table is worth no round.
        static let garbageMin: Int64 = 8 << 20

        /// Whether it is time for a round, when of so many bytes of tables so many are alive.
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

        /// What lives, after a round that left `tables` and in which `made` bytes became garbage. All else that is left cannot be won, so
        /// it counts as alive: otherwise one round would follow the other. And no more can live than there is, but for what has not
        /// come to the tables yet.
        static func live(_ counted: Int64, tables: Int64, made: Int64, memory: Int64) -> Int64 {
            min(max(counted, tables - made), tables + memory)
        }
    }

    /// How long to wait between two looks, and between two slices of a round.
    static let lookInterval: Int64 = 1_000_000_000
    static let sliceInterval: Int64 = 50_000_000
    /// After a round, the next one waits this many times as long as it took.
    private static let restFactor: Int64 = 4
    /// The approximate number of tables in a slice. Compacting it temporarily needs the same amount of free space.
    private static let sliceTables: Int64 = 4
    /// LevelDB merges level 1 into level 2 by itself above this size.
    private static let levelOneBytesMax = 10 << 20
    /// How often a store on a full disk is flushed while it is written to, and while it is not.
    private static let flushInterval: Int64 = 3_000_000_000
    private static let idleFlushInterval: Int64 = 60_000_000_000
    /// No round begins while more is written between two looks: LevelDB merges then by itself.
    private static let calmBytes: Int64 = 1 << 20
    /// So much room on the disk lasts for some seconds, whatever is written.
    private static let plentyBytes: UInt64 = 8 << 30

    private let engine: LevelDBEngine
    /// What is left of the round under way, the next slice last.
    private var slices: [(first: ByteBuffer, last: ByteBuffer)] = []
    private var madeBefore: Int64 = 0
    private var began: Int64 = 0
    /// Whether the round began on a full disk. Clients may still be deleting then, so the next round follows without a rest.
    private var isUrgent = false
    private var restsUntil: Int64 = 0
    private var writtenBefore: Int64
    private var flushedAt: Int64 = 0
    private var commitsAtFlush: UInt64 = 0
    /// Whether a view was open at the last step.
    private var hadViews = false

    /// For a store that is open as long as this is used.
    init(_ engine: LevelDBEngine) {
        self.engine = engine
        self.writtenBefore = engine.counters.liveBytes.load(ordering: .relaxed)
    }

    /// Looks, or does one slice, and says how long to wait until the next call, in nanoseconds.
    mutating func step() -> Int64 {
        let room = self.engine.room
        // A disk that cannot be read is found out by those who need it.
        try? self.engine.sweepValues(mayWait: room.map { $0.freeBytes >= Self.plentyBytes } ?? false)
        let database = self.engine.database
        // A view keeps the input of every compaction on the disk, so a round would only take more space.
        guard self.engine.views.isEmpty else {
            self.hadViews = true
            return Self.lookInterval
        }
        let fullDisk = room.flatMap { $0.refusesPuts(already: true) ? $0 : nil }
        let live = self.engine.counters.liveBytes.load(ordering: .relaxed)
        // LevelDB's own merges come first, and a disk that is nearly full has no room for both versions of a table.
        // A slice goes ahead of LevelDB's merges and rewrites all of level 1, which would otherwise grow beyond the reserve.
        let isCalm =
            database.levelZeroTables <= TablePace.levelZeroCalm && database.levelOneBytes <= Self.levelOneBytesMax
        let mayMerge = isCalm && room.map { Rule.hasRoom(on: $0, live: live) } ?? true
        if fullDisk != nil, mayMerge { self.flushIfDue() }
        if self.hadViews, room.map({ $0.freeBytes >= 2 * self.engine.options.writeBufferBytes }) ?? true {
            // LevelDB deletes the tables that a view has kept only at its next flush or compaction.
            database.flush()
            self.hadViews = false
        }
        if self.slices.isEmpty { self.beginRoundIfDue(on: fullDisk) }
        guard mayMerge, let slice = self.slices.popLast() else { return Self.lookInterval }
        // Clients wait for the room, so the thread for tables does not rest.
        if fullDisk != nil { database.setTablesBehind(true) }
        database.compact(from: slice.first, to: slice.last)
        if self.slices.isEmpty { self.endRound() }
        return Self.sliceInterval
    }

    /// Frees what LevelDB keeps until its memory table is full, which on a full disk may never happen: the log, and the input of a
    /// merge that a reader was using when the merge ended.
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
        // What was ever written either lives or has become garbage.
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
        // The writer goes on counting meanwhile.
        counters.liveBytes.wrappingAdd(corrected - live, ordering: .relaxed)
        let now = Mailbox.clock
        self.restsUntil = self.isUrgent ? now : now + (now - self.began) * Self.restFactor
    }

    /// The whole store, the objects in `count` runs of tokens; the first slice last.
    private static func slices(count: Int) -> [(first: ByteBuffer, last: ByteBuffer)] {
        let step = UInt64.max / UInt64(count)
        var bounds = (0..<UInt64(count)).map { StorageKey.lowerBound(of: Token(rawValue: $0 * step)) }
        bounds.append(ByteBuffer(bytes: [StorageTable.hints.rawValue]))
        bounds.append(ByteBuffer(bytes: [.max]))
        return zip(bounds, bounds.dropFirst()).map { (first: $0, last: $1) }.reversed()
    }
}
