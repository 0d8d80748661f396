public import GyreBase
import GyreMessages
import GyreStorage

/// Options for the garbage collection of tombstones and expired values.
public struct DeletionOptions: Sendable {
    /// Above this many members, the pause between rounds without a backlog is at least `retryInterval` × members / 2.
    static let unspacedMembersMax = 5
    /// The maximum number of records whose siblings one owner joins after a round. The others wait for a later round.
    static let joinsMax = 64

    /// The pause after a round that found no tombstones. It avoids needless messages to the members.
    public var restInterval = TimeSpan.seconds(10)
    /// The pause after a round that failed, or that found only tombstones that some owners lack.
    public var retryInterval = TimeSpan.seconds(1)
    /// The timeout of a round. The operations that a round waits for end within the longest client deadline.
    public var roundTimeout = TimeSpan.seconds(120)
    /// A tombstone that rounds have not removed within this time is sent to the other regions. If nil, only the
    /// periodic comparison sends it.
    public var lingerDelay: TimeSpan? = .seconds(10)
    /// The limit on the tombstones that one owner lists in a round. It starts at `countLeast`, and grows to `countMax`
    /// while there is a backlog.
    public var countLeast = 4_096
    public var countMax = 32_768
    /// The delay between a value's expiry and its removal. It exceeds the clock skew, so that all replicas agree that
    /// the value has expired.
    public var expiryDelay = TimeSpan.seconds(120)
    /// The maximum number of objects whose expired values are removed in one batch.
    public var expiredMax = 1_024
    /// How often a node looks for expired values.
    public var expiryInterval = TimeSpan.seconds(1)

    public init() {}
}

/// The key and digest of a tombstone at the time when this node listed it.
typealias ListedTombstone = (name: ObjectName, digest: RecordDigest?)

/// A local record that a round of `TombstoneCollector` may collect.
struct RoundEntry {
    let name: ObjectName
    let digest: RecordDigest
    /// The identifier of the record, which must be identical on all owners.
    let mark: TombstoneMark
    /// Whether the round drops the record. Otherwise its siblings are joined into one version.
    let isDropped: Bool
}

/// One round as its leader sees it.
struct TombstoneRound {
    let number: UInt64
    /// All members, this node included, sorted.
    let members: [NodeID]
    let from: Token
    let began: Instant
    /// The members that have not answered in the current phase. `isListing` tells whether that is the listing phase.
    var waiting: [NodeID]
    var isListing = true
    /// The tombstones that each member has listed.
    var lists: [NodeID: [TombstoneMark]] = [:]
    /// The token up to which all lists are complete.
    var last = Token(rawValue: .max)
    /// The tombstones that each owner drops once all members have confirmed the round.
    var drops: [NodeID: [TombstoneMark]] = [:]

    /// Whether the lists had room for the tombstones of the whole ring.
    var coversRing: Bool { self.from.rawValue == 0 && self.last.rawValue == .max }
}

/// This node's state as a participant in a round, whichever node leads it.
struct TombstonePart {
    enum Phase {
        /// The disk is listing tombstones, or the list has been sent to the leader.
        case listing
        /// Waiting for the operations that were in flight when the leader had all lists. A second pass then waits for
        /// the storage requests that they left.
        case ending([UInt64], isSecond: Bool)
        /// This node has sent its marker (see `TombstoneCollector`) and is waiting for the other members' markers.
        case marked
        /// Waiting for the disk to store the records that arrived before the markers.
        case settling([UInt64])
        /// This node has confirmed the round and is waiting for the leader's `drop` message.
        case quiet
    }

    let number: UInt64
    let leader: NodeID
    let view: UInt64
    /// The token at which the round's lists begin.
    let from: Token
    private(set) var phase = Phase.listing
    /// The local tombstones in this round, in storage order.
    private(set) var listed: [RoundEntry] = []
    /// The members whose markers have arrived.
    var markers: [NodeID] = []
    /// The value of `TombstoneCollector.hintsMet` when this node sent its marker.
    var hintsMet: UInt64 = 0

    // Swift 6.3.1 leaks the previous value if a noncopyable type such as `Node` assigns a property through an optional,
    // as in `self.part?.phase = phase`. Calling a method avoids that.

    mutating func setPhase(_ phase: Phase) { self.phase = phase }

    mutating func setListed(_ listed: [RoundEntry]) { self.listed = listed }
}
