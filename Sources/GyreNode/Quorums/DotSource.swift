import GyreBase
import GyreCausality
import GyreStorage

/// Issues this node's dots, and never issues the same dot twice.
///
/// Counters are leased in blocks: before a counter is used, a higher number, the ceiling, is stored on disk. Each
/// incarnation starts at the stored ceiling (its `floor`), so a crash cannot cause a counter to be reused.
///
/// The ceiling also measures the disk's progress (`MembershipLease.swift`): it rises by one soon after any write.
struct DotSource {
    /// The longest delay between a write and the rise of the ceiling. A copy of the disk that lacks a write older than
    /// this has an outdated ceiling, so peers notice if the node is restored from that copy.
    static let noteInterval = TimeSpan.milliseconds(100)

    /// Whether the disk has stored anything since the ceiling last rose. If so, the ceiling rises again at `noteAt`.
    var hasWritten = false
    private var noteAt = Instant.start

    /// The author ID in the dots. It is the node's ID until `Node+Authors.swift` renews it.
    var author: NodeID
    private let block: UInt64
    private var nextCounter: UInt64
    private(set) var ceiling: UInt64 = 0
    private var asked: UInt64

    init(author: NodeID, floor: UInt64, block: UInt64) {
        self.author = author
        self.block = block
        self.nextCounter = max(floor, 1)
        self.asked = self.nextCounter
    }

    /// Whether at least one dot can be issued now.
    var isLeased: Bool { self.nextCounter < self.ceiling }

    /// The lowest counter that was never issued.
    var unissued: UInt64 { self.nextCounter }

    /// Returns a new dot, or nil if the lease is exhausted. Pass `author` only when coordinating as a fallback.
    mutating func issue(as author: NodeID? = nil) -> Dot? {
        guard self.isLeased else { return nil }
        defer { self.nextCounter += 1 }
        return Dot(node: author ?? self.author, counter: self.nextCounter)
    }

    /// Returns the next ceiling to lease once half of the current block is used, and otherwise nil.
    mutating func wanted() -> UInt64? {
        guard self.asked - min(self.asked, self.nextCounter) < self.block / 2 else { return nil }
        self.asked = max(self.asked, self.nextCounter) + self.block
        return self.asked
    }

    /// Returns a ceiling that leaves a whole block of counters from `floor` on.
    mutating func wanted(from floor: UInt64) -> UInt64 {
        self.asked = max(self.asked, floor) + self.block
        return self.asked
    }

    /// Gives up the counters below `floor`.
    mutating func skip(to floor: UInt64) { self.nextCounter = max(self.nextCounter, floor) }

    /// Returns a ceiling that is higher by one if the disk has stored a write and the rise is due, and otherwise nil.
    mutating func due(at now: Instant, isLast: Bool) -> UInt64? {
        guard self.hasWritten, isLast || now >= self.noteAt else { return nil }
        self.asked += 1
        return self.asked
    }

    /// Notes that a lease was requested. The disk processes it after all earlier requests.
    mutating func onAsked(at now: Instant) {
        self.hasWritten = false
        self.noteAt = now.advanced(by: Self.noteInterval)
    }

    /// Notes that the lease is durable: after a restart, counters begin at `ceiling` or above.
    mutating func onLeased(_ ceiling: UInt64) { self.ceiling = max(self.ceiling, ceiling) }
}

extension Node {
    /// Leases more dots before they run out, or raises the ceiling to record the disk's progress.
    mutating func leaseDots() {
        guard let ceiling = self.dots.wanted() ?? self.dots.due(at: self.now.instant, isLast: self.draining) else {
            return
        }
        self.lease(ceiling)
    }

    mutating func lease(_ ceiling: UInt64) {
        self.dots.onAsked(at: self.now.instant)
        let tag = self.diskTag(.lease)
        self.store(.lease(tag, ceiling: ceiling))
    }
}

extension StorageOutcome {
    /// Whether the disk now holds something that an earlier copy of it lacks.
    var hasWritten: Bool {
        switch self {
        case .updated(_, _, _, let change), .merged(_, _, let change): change != nil
        case .kept: true
        case .record, .digest, .absent, .listed, .dropped, .removed, .leased, .figures, .refused, .changes, .viewed,
            .trimmed, .indexed:
            false
        }
    }
}
