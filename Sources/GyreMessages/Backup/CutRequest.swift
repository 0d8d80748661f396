public import GyreBase
public import NIOCore

/// A backup's request to a node (docs/internals/backups.md).
///
/// A backup copies a *cut*: one read-only *view* of each node's store, all opened while no node acknowledges a write.
public enum CutRequest: Hashable, Sendable {
    /// Coordinate one attempt at a cut, in which no node delays its replies for longer than the limit. Answered by
    /// `report`.
    case take(limitMilliseconds: UInt32, excluded: [NodeID])
    /// A question about the receiver's view with this number.
    case view(UInt64, ViewQuestion)
}

/// A question about a view. The answer is `CutResponse.closed` if the view does not exist.
public enum ViewQuestion: Hashable, Sendable {
    /// Restart the idle timeout. Answered by `open`.
    case keepOpen
    /// Close the view. Answered by `closed`.
    case close
    /// Runs an anti-entropy query on the view, as `AdminRequest.compare` does on the live store. Answered by
    /// `compared`.
    case compare(partition: UInt32, ExchangeQuestion)
    /// Requests the stored transaction records whose keys sort after `after`. Answered by `transactions`.
    case transactions(after: ByteBuffer?)
    /// The partitions that have objects. Answered by `partitions`.
    case storedPartitions
    /// Requests the first node after `after` for which the view has hints, and the partitions of those hints. Answered
    /// by `partitions`.
    case hintedPartitions(after: NodeID?)
    /// Requests a page of the hints for `target`. The answer is `compared`, and contains an `ExchangeAnswer.objects`.
    case hints(partition: UInt32, target: NodeID, after: ObjectName?)
}

/// The answer to a `CutRequest`. `isDamaged` is true if the view has records that cannot be read.
public enum CutResponse: Hashable, Sendable {
    /// The result of an attempt.
    case report(CutReport)
    /// The view is open.
    case open
    /// The view was closed, or never existed.
    case closed
    /// Parts of a hash tree, digests or records.
    case compared(ExchangeAnswer, isDamaged: Bool)
    /// Records of transactions, and whether no further ones follow.
    case transactions([StoredTransaction], isComplete: Bool)
    /// Partitions in ascending order. `target` is the node that their hints are for. It is nil in the answer to
    /// `storedPartitions`, and if there are no further hints.
    case partitions([UInt32], target: NodeID?, isDamaged: Bool)
}

/// A `TransactionRecord` as it is stored.
public struct StoredTransaction: Hashable, Sendable {
    /// The transaction and the kind of the record.
    public let key: ByteBuffer
    /// The encoded record.
    public let value: ByteBuffer

    public init(key: ByteBuffer, value: ByteBuffer) {
        self.key = key
        self.value = value
    }
}

/// The result of one attempt at a cut.
public struct CutReport: Hashable, Sendable {
    /// How an attempt ends.
    public enum Outcome: UInt8, Sendable {
        // On the wire; never renumber.
        /// All `views` belong to one consistent cut.
        case taken = 1
        /// A node did not answer in time, or had already resumed.
        case late = 2
        /// A node takes part in another cut, or has too many views.
        case busy = 3
        /// The ring is changing, or differs between nodes.
        case ringChanging = 4
    }

    /// A view and the node that has it.
    public struct View: Hashable, Sendable {
        public let node: NodeID
        /// The node's number for the view.
        public let number: UInt64

        public init(node: NodeID, number: UInt64) {
            self.node = node
            self.number = number
        }
    }

    /// The allowed values for how long a node may delay its replies to writes. The first attempt uses the lower bound.
    public static let limitMilliseconds: ClosedRange<UInt32> = 50...800

    /// How the attempt ended.
    public var outcome: Outcome
    /// The longest time for which a node delayed its replies.
    public var pauseMicroseconds: UInt64 = 0
    /// The cluster's time when the last node had opened its view.
    public var takenMilliseconds: UInt64 = 0
    /// The smallest W of any bucket on any node that has a view.
    public var leastWrites = UInt8.max
    /// The views, sorted by node.
    public var views: [View] = []
    /// The members that did not participate, sorted.
    public var absent: [NodeID] = []
    /// The members that made the attempt `late`, sorted.
    public var late: [NodeID] = []
    /// The owners of each partition; empty unless the cut was taken.
    public var owners: [[NodeID]] = []

    /// A report without any nodes.
    public init(_ outcome: Outcome) { self.outcome = outcome }
}

extension ClientRequest {
    /// Whether this is a `CutRequest`, either direct or relayed to another node.
    public var isCut: Bool { if case .admin(.cut) = self.unrelayed { true } else { false } }
}
