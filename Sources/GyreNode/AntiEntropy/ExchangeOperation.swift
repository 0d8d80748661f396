public import GyreBase
import GyreMerkle
import GyreMessages
import NIOCore

/// How partitions are compared with other owners.
public struct ExchangeOptions: Sendable {
    /// Whether partitions are compared periodically, in addition to requested repairs.
    public var hasRounds = true
    /// Whether a refused hint or forgotten promises (`OpenFloor`) lead to a comparison. Only simulations turn this off,
    /// to test other mechanisms by themselves.
    public var comparesMissedWrites = true
    /// Each partition is compared with each other owner about this often.
    public var interval = TimeSpan.seconds(600)
    /// The maximum number of concurrent background exchanges that this node leads.
    public var backgroundMax = 2
    /// The maximum number of concurrent exchanges that this node leads for a repair.
    public var repairMax = 8
    /// The maximum number of other nodes' exchanges that are served concurrently. Further requests get `overloaded`.
    public var servedMax = 64
    /// The maximum number of merges in flight for other nodes' exchanges. Further requests get `overloaded`. These
    /// merges count toward the node's limit on requests in flight, most of which is meant for clients.
    public var servedWorkMax = 4_096
    /// The timeout for an answer.
    public var timeout = TimeSpan.seconds(5)
    /// The timeout for the request for the Merkle root, which the peer answers from memory. A missing answer usually
    /// means that the peer is not connected to this node yet.
    public var rootTimeout = TimeSpan.seconds(1)
    /// Extra time that is added to `timeout` if the answer may contain stored records, whose size is not known in
    /// advance.
    public var recordsAllowance = TimeSpan.zero
    /// The limit on the bytes that exchanges send and receive per second.
    public var bytesPerSecond: Int64 = 64 << 20
    /// The maximum number of records in one message.
    public var batchMax = 256
    /// The maximum total size of the records in one message. A message can always carry at least one record.
    public var batchBytesMax = 1 << 20
    /// Exchanges pause for nine tenths of each second while clients wait longer than this on average.
    public var yieldAbove = TimeSpan.milliseconds(20)
    /// How long a repair waits for trees that are still being built.
    public var buildTimeout = TimeSpan.seconds(120)

    public init() {}

    /// The number of records to read in the first batch, before their typical size is known.
    static let firstReads = 16
    /// A page of digests ends after records of this total size, because the disk reads and verifies each of them.
    static let listedBytesMax = 4 << 20
    /// In a rebuild or ring change, the first exchange of a partition copies all its objects. If more than this many
    /// local Merkle leaves already have objects, it compares the partition instead, which then costs less than copying.
    static let firstFetchLeavesMax = MerkleShape.leavesPerPartition / 4
    /// The longest pause, in seconds, that an overdrawn byte budget can cause. The limit is needed because an exchange
    /// that waits for a dead peer is charged although it does no work.
    static let restSecondsMax: Int64 = 5

    /// Estimates how many records fit into `room` bytes, given that `count` earlier records totaled `bytes`. Returns at
    /// least 1.
    static func fitting(_ room: Int, count: Int, bytes: Int) -> Int {
        guard count > 0 else { return Self.firstReads }
        return max(1, max(0, room) / max(1, bytes / count))
    }
}

/// A comparison of one partition with one other owner, led by this node.
struct ExchangeOperation {
    let peer: NodeID
    let partition: Int
    let purpose: ExchangePurpose
    /// Whether nothing is sent to the peer, for example because it is not a current owner of the partition.
    var isFetchOnly = false
    /// Whether a page of objects has been requested. A peer with a damaged store answers `overloaded` before that
    /// request, and `notReady` after it.
    var hasBegunListing = false
    /// Whether one side could not list its objects. A repair does not retry this, because its cause is a damaged store.
    var wasListingRefused = false
    /// Whether a differing record could not be read by either side, or merged locally. With `needsFullDelivery`, also
    /// whether the peer could not merge a record.
    var hasLeftOut = false
    /// For a gap, the leaves with a record that the peer could not read. These do not count as `hasLeftOut`.
    var unreadableLeaves: [Int] = []
    /// For a handover, the objects of the current page that the peer lacks.
    var lacking: Set<ObjectName> = []
    var machine: ExchangeMachine
    let began: Instant
    /// The sequence number of the outstanding question.
    var step: UInt32 = 0
    var isAsking = false
    /// A bit mask of the inner tree nodes whose leaves were requested.
    var leavesAsked: UInt32 = 0
    var deadline: Instant
    /// A step that waits for client latency to fall or for the byte budget to refill.
    var delayedStep: ExchangeMachine.Step?

    /// The differing objects of the current page that remain to be fetched (`pull`) and sent (`push`).
    var pull: [ObjectName] = []
    var push: [ObjectName] = []
    /// The objects in `pull` that exist on both replicas.
    var reconcile: Set<ObjectName> = []
    /// The objects that the outstanding question requests.
    var asked: [ObjectName] = []
    /// The number of objects in the copied page that have changed the local store; nil unless a page is being merged.
    var copied: Int?
    /// The records that have been read but not sent. `read` is the record count and byte size of the previous batch.
    var batch: [NamedRecord] = []
    var read: (count: Int, bytes: Int) = (0, 0)
    /// The number of storage requests in flight.
    var pending = 0

    var keysDiffering: UInt64 = 0
    var keysRepaired: UInt64 = 0
    var bytes: UInt64 = 0
}

extension RepairCounts {
    /// Adds what one comparison has done so far.
    mutating func add(_ operation: ExchangeOperation) {
        self.add(
            differing: operation.keysDiffering, repaired: operation.keysRepaired, bytes: operation.bytes)
    }
}

/// The sender of a question about this node's replica of a partition.
struct ExchangeAsker {
    let node: NodeID
    /// Identifies the sender's exchange.
    let tag: UInt64
    /// Identifies the question within that exchange.
    let step: UInt32
}

/// A question from another node's exchange that needs several storage requests.
struct ServedExchange {
    let asker: ExchangeAsker
    var pending: Int
    /// The requested objects that have not been read yet.
    var rest: ArraySlice<ObjectName>
    /// The records read so far, in the order of the question. `bytes` is their total size.
    var records: [NamedRecord]
    var bytes = 0
    var merged: UInt32 = 0
    /// Whether a record could not be merged.
    var hasLeftOut = false
    let isMerge: Bool
}

/// Another node's request for a page of records, which waits for the throttle.
struct DelayedPage {
    let question: ExchangeQuestion
    let partition: Int
    let asker: ExchangeAsker
    /// When the request is served regardless of `TransferThrottle`, well before it times out on the other node.
    let deadline: Instant
}

extension ExchangeQuestion {
    /// The approximate size of the question on the wire.
    var bytes: Int {
        switch self {
        case .root, .gatedRoot, .leaves, .suspect: 45
        case .keys(_, _, let after), .objects(_, _, let after): 55 + (after?.wireBytes ?? 0)
        case .records(let names): names.reduce(40) { $0 + $1.wireBytes }
        case .merge(let records): records.reduce(40) { $0 + $1.name.wireBytes + $1.record.readableBytes + 3 }
        }
    }
}

extension ExchangeAnswer {
    /// The approximate size of the answer on the wire.
    var bytes: Int {
        switch self {
        case .same, .notReady, .overloaded, .merged, .mergedInPart: 33
        case .inners(let words), .leaves(let words): 34 + 8 * words.count
        case .keys(let entries, _): entries.reduce(35) { $0 + $1.name.wireBytes + 8 }
        case .records(let records), .objects(let records, _):
            records.reduce(34) { $0 + $1.name.wireBytes + $1.record.readableBytes + 3 }
        }
    }
}

extension ObjectName {
    fileprivate var wireBytes: Int { 3 + self.bucket.readableBytes + self.key.readableBytes }
}
