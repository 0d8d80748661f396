import GyreBase
import GyreCausality
import GyreStorage

/// Issues this node's dots, each once, ever.
///
/// Counters are leased on disk in blocks before they are used. A life starts at the floor the disk remembers, which is at
/// or above every counter any earlier life used, so no crash can bring one back.
///
/// The ceiling also says how far the disk has come (`MembershipLease.swift`): it rises by one soon after anything was written.
struct DotSource {
    /// How long a write waits for that at most. What a copy lacks that was taken later than this before its node ended, others know.
    static let noteInterval = TimeSpan.milliseconds(100)

    /// Whether the disk has taken something in since the ceiling rose, and when it may rise for that.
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

    /// A dot that no one has seen, or nil when the lease is used up. `author` is this node unless it coordinates as a fallback.
    mutating func issue(as author: NodeID? = nil) -> Dot? {
        guard self.isLeased else { return nil }
        defer { self.nextCounter += 1 }
        return Dot(node: author ?? self.author, counter: self.nextCounter)
    }

    /// The ceiling to ask the disk for, when half of what was asked for is used up.
    mutating func wanted() -> UInt64? {
        guard self.asked - min(self.asked, self.nextCounter) < self.block / 2 else { return nil }
        self.asked = max(self.asked, self.nextCounter) + self.block
        return self.asked
    }

    /// The ceiling to ask the disk for because it has taken something in; nil when that is not due.
    mutating func due(at now: Instant, isLast: Bool) -> UInt64? {
        guard self.hasWritten, isLast || now >= self.noteAt else { return nil }
        self.asked += 1
        return self.asked
    }

    /// The disk was asked for a ceiling, behind all that it was asked before.
    mutating func onAsked(at now: Instant) {
        self.hasWritten = false
        self.noteAt = now.advanced(by: Self.noteInterval)
    }

    /// The disk promises to restart at `ceiling` or above.
    mutating func onLeased(_ ceiling: UInt64) { self.ceiling = max(self.ceiling, ceiling) }
}

extension Node {
    /// Asks for more dots before they run out, and has the disk note that it has come further.
    mutating func leaseDots() {
        guard let ceiling = self.dots.wanted() ?? self.dots.due(at: self.now.instant, isLast: self.draining) else {
            return
        }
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
        case .record, .digest, .absent, .listed, .dropped, .removed, .leased, .figures, .refused, .changes, .viewed:
            false
        }
    }
}
