public import GyreBase
import GyreStorage
import NIOCore

/// How hints are delivered (hinted handoff, Dynamo §4.6).
public struct HandoffOptions: Sendable {
    /// The maximum number of hints in flight to one target.
    public var batchMax = 128
    /// The maximum total size of the records in one batch. A batch always includes at least one record.
    public var batchBytesMax = 256 << 10
    /// The maximum bytes per second delivered to one target, so that a returning node is not flooded.
    public var bytesPerSecond = 16 << 20
    /// The time over which the delivery of a backlog is spread, to limit the effect on clients.
    public var drainSpan = TimeSpan.seconds(50)
    /// The minimum delivery rate per target, which applies to small backlogs.
    public var hintsPerSecondMin = 250
    /// How long a delivery waits for its acknowledgement.
    public var timeout = TimeSpan.seconds(2)
    /// The delay before retrying a target after a failed delivery.
    public var retryDelay = TimeSpan.seconds(1)

    public init() {}
}

/// A hint in flight to the owners that lack it.
struct HintDelivery {
    /// The node for which the hint is stored.
    let target: NodeID
    let name: ObjectName
    /// The digest of the record that was sent. The hint is dropped only if it still has this digest.
    let digest: RecordDigest
    /// The receivers that have not acknowledged yet. The receiver is the target, or all current owners if the target no
    /// longer owns the key.
    var waiting: [NodeID]
    /// The ring generation when the delivery began.
    let generation: UInt64
    let deadline: Instant
    /// Whether the key lies in a gap of this node, whose own store has yet to merge the hint.
    var mayBeForgotten: Bool
}

/// The search for expired values among the hints for an unreachable node.
struct HintSweep {
    static let pagePause = TimeSpan.milliseconds(50)

    /// The next page begins after this object; nil to begin at the first.
    var cursor: ObjectName?
    var dueAt: Instant?
    var requestsInFlight = 0
}

/// The delivery of the hints that are stored for one node.
struct HintTarget {
    /// A backlog for a reachable node is lasting after this time. A shorter one is part of ordinary replication.
    static let briefSpan = TimeSpan.seconds(1)
    let node: NodeID
    /// Whether the backlog began before this node started.
    var isRecovered = false
    /// Whether a hint may contain a write that this node has lost, and that has not reached the target.
    var mayHaveForgottenWrites = false
    /// From when on the backlog counts as lasting; nil until the first tick after it has begun.
    var lastingAt: Instant?
    var sweep = HintSweep()
    /// Batches continue after this object; nil to begin at the first.
    var cursor: ObjectName?
    /// Whether a request to list the hints is in flight.
    var isListing = false
    /// Whether a hint was stored after the listing was requested. The listing may not include that hint.
    var hasNews = false
    /// The number of unacknowledged deliveries and unfinished drops.
    var inFlight = 0
    /// Whether the current batch is the last of this pass over the hints.
    var isLast = false
    /// Whether a delivery has failed in this pass.
    var hasFailed = false
    /// Whether a hint that may be forgotten was neither delivered nor merged locally in this pass.
    var hasLeftForgottenWrite = false
    /// The earliest time for the next batch.
    var nextAt = Instant.start
    /// When the current batch began.
    var beganAt = Instant.start
    /// The size of the current batch, in bytes and in hints.
    var bytes = 0
    var count = 0
    /// The largest backlog of hints for this target that the disk has reported. It determines the delivery rate.
    var most: UInt64 = 0

    /// The rate, in hints per second, that delivers the backlog within `drainSpan`.
    func rate(_ options: HandoffOptions) -> Int {
        let seconds = max(1, options.drainSpan.wholeMilliseconds / 1_000)
        return max(options.hintsPerSecondMin, 1, Int(clamping: self.most / UInt64(seconds)))
    }

    /// The maximum number of hints in the next batch: 50 ms worth at the current rate.
    func batchMax(_ options: HandoffOptions) -> Int {
        min(options.batchMax, max(1, self.rate(options) / 20))
    }

    /// The minimum time from the start of the current batch to the start of the next.
    func pace(_ options: HandoffOptions) -> TimeSpan {
        let byCount = Int64(self.count) * 1_000_000_000 / Int64(self.rate(options))
        let byBytes = Int64(self.bytes) * 1_000_000_000 / Int64(max(1, options.bytesPerSecond))
        return TimeSpan(nanoseconds: max(byCount, byBytes))
    }
}
