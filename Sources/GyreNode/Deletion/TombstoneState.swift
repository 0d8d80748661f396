package import GyreBase
import GyreMessages
import GyreStorage

/// How what is left of deleted and expired objects is collected.
package struct DeletionOptions: Sendable {
    /// With more members than this, rounds without a backlog are half a `retryInterval` per member apart.
    static let unspacedMembersMax = 5
    /// The most records whose siblings one owner joins after a round. The others wait for a later round.
    static let joinsMax = 64

    /// How long the leader waits after a round that found nothing to collect, so that members are not asked for nothing.
    package var restInterval = TimeSpan.seconds(10)
    /// How long it waits after one that failed, or found what not all owners have yet.
    package var retryInterval = TimeSpan.seconds(1)
    /// When a round is given up. What is under way ends by the longest deadline of a client.
    package var roundTimeout = TimeSpan.seconds(120)
    /// A tombstone that rounds have left in place for so long is sent to the other regions. Nil leaves it to the periodic comparison.
    package var lingerDelay: TimeSpan? = .seconds(10)
    /// The tombstones that one owner names in a round: so many while there are no more, and up to the latter when they grow.
    package var countLeast = 4_096
    package var countMax = 32_768
    /// How long after its time a value is taken out: longer than clocks differ, so that all replicas agree that it is over.
    package var expiryDelay = TimeSpan.seconds(120)
    /// Objects whose expired values are taken out at a time.
    package var expiredMax = 1_024
    /// How often a node looks for expired values.
    package var expiryInterval = TimeSpan.seconds(1)

    /// The defaults.
    package init() {}
}

/// A tombstone as its node listed it.
typealias ListedTombstone = (name: ObjectName, digest: RecordDigest?)

/// A record that its node offers to a round.
struct RoundEntry {
    let name: ObjectName
    let digest: RecordDigest
    /// What all owners must have alike.
    let mark: TombstoneMark
    /// Whether it is dropped; otherwise it is joined into one version.
    let isDropped: Bool
}

/// One round as its leader sees it.
struct TombstoneRound {
    let number: UInt64
    /// All members, this node included, sorted.
    let members: [NodeID]
    let from: Token
    let began: Instant
    /// Who has not answered the last question, and whether that was for lists.
    var waiting: [NodeID]
    var isListing = true
    /// By member: what it listed.
    var lists: [NodeID: [TombstoneMark]] = [:]
    /// The token up to which all lists are whole.
    var last = Token(rawValue: .max)
    /// What is dropped when all have said yes: by owner.
    var drops: [NodeID: [TombstoneMark]] = [:]

    /// Whether the lists had room for the tombstones of the whole ring.
    var coversRing: Bool { self.from.rawValue == 0 && self.last.rawValue == .max }
}

/// The part that this node takes in a round, whoever leads it.
struct TombstonePart {
    /// How far it is.
    enum Phase {
        /// The disk lists, or the leader has the list.
        case listing
        /// Waits for the end of what was under way when the leader had all lists; then once more for what that has left to the disk.
        case ending([UInt64], isSecond: Bool)
        /// Has sent its marker; waits for those of the others.
        case marked
        /// Waits until the disk has done all that came before the markers.
        case settling([UInt64])
        /// Has told the leader that all is quiet, and takes its order.
        case quiet
    }

    let number: UInt64
    let leader: NodeID
    let view: UInt64
    /// Where the lists of the round begin.
    let from: Token
    private(set) var phase = Phase.listing
    /// The own tombstones of the round, in storage order.
    private(set) var listed: [RoundEntry] = []
    /// Whose markers are here.
    var markers: [NodeID] = []
    /// `TombstoneCollector.hintsMet` when the own marker was sent.
    var hintsMet: UInt64 = 0

    // Swift 6.3.1 leaks the previous value if a noncopyable type such as `Node` assigns a property through an optional,
    // as in `self.part?.phase = phase`. Calling a method avoids that.

    mutating func setPhase(_ phase: Phase) { self.phase = phase }

    mutating func setListed(_ listed: [RoundEntry]) { self.listed = listed }
}
