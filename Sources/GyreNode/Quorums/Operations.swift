import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The recipient of an operation's response.
enum ReplyTarget: Sendable {
    /// A client of this node.
    case client(ReplyAddress)
    /// A peer that forwarded a client's operation under its own tag.
    case peer(NodeID, tag: UInt64)
    /// The local lock operation with this tag, which issued the put.
    case lock(UInt64)
    /// A local `ClearOperation`, and the index of the request within it.
    case clear(UInt64, place: Int)
    /// A page of a query, and the index of the candidate within its gets.
    case query(UInt64, place: Int)
    /// A batch received from another region, and the index of the record within it.
    case region(UInt64, place: Int)
    /// The `ClusterSurvey` that reads this cluster for the conflict check before a link to another region.
    case survey(connection: UInt64)
    /// The `SetQueue` with this number, whose batch is being written.
    case setQueue(UInt64)
    /// A check with the other owners before a strict key's record is merged. The value is the tag of that merge.
    case verification(UInt64)
    /// An internal request whose response is discarded.
    case nobody

    /// Whether the request came from outside the node, and may therefore arrive twice.
    var isClientOrPeer: Bool {
        switch self {
        case .client, .peer: true
        case .lock, .clear, .query, .region, .survey, .setQueue, .verification, .nobody: false
        }
    }

    /// Whether the recipient is a `ClusterSurvey`, whose listing asks all owners and returns encoded object names.
    var isSurvey: Bool { if case .survey = self { true } else { false } }

    /// Whether the operation may still be forwarded. An operation is forwarded at most once.
    var mayForward: Bool {
        switch self {
        case .client, .lock, .clear, .query, .survey, .setQueue, .verification, .nobody: true
        case .peer, .region: false
        }
    }
}

/// The parameters of a request that are known before its replicas are chosen.
struct Route {
    let target: ReplyTarget
    /// R or W.
    let needed: Needed
    /// PR or PW.
    let primariesNeeded: Needed
    let deadline: Instant
    /// Whether the request is linearizable. `proposal` carries the ballot of a write that has one.
    var isStrict = false
    var proposal: WriteProposal?
    /// False if this node must forward the request even if it is an owner.
    var mayCoordinate = true
}

/// The parameters of an operation that were determined when it was admitted.
struct Admission {
    let target: ReplyTarget
    let replicas: ReplicaSet
    /// This node's slot in `replicas`.
    let localIndex: Int
    /// Whether fallbacks count toward the quorum.
    let isSloppy: Bool
    /// W.
    let needed: Needed
    /// PW.
    let primariesNeeded: Needed
    let deadline: Instant
    /// Whether the request is linearizable.
    var isStrict = false
    var proposal: WriteProposal?
}

/// A put or delete coordinated here.
struct PutOperation {
    let target: ReplyTarget
    /// Other callers that sent the same request while it was in flight.
    var followers: [ReplyTarget] = []
    let request: ClientRequest
    let id: RequestID
    let name: ObjectName
    var replicas: ReplicaSet
    let localIndex: Int
    /// Whether a fallback may replace an owner that fails during the write. `fallbacks` counts the replacements.
    let isSloppy: Bool
    var fallbacks = 0
    let started: Instant
    var deadline: Instant
    /// When the record is resent to replicas that have not answered.
    var resendAt: Instant
    /// When to check next for silent replicas. `hasPassedBy` is true once fallbacks have replaced some of them.
    var lookAt = Instant.distantFuture
    var hasPassedBy = false
    var machine: PutMachine
    /// The ring generation in which the operation began.
    let generation: UInt64
    /// The record and its context, once the local disk has stored them.
    var stored: (record: ByteBuffer, context: VersionVector)?
    /// The latency of the local disk, once it has answered.
    var localDisk: TimeSpan?
    /// The ballot of a write to a strict key.
    let ballot: WriteBallot?
    /// Whether the put is a plain `SET` that holds the local lock of its key.
    var holdsLock: Bool
    /// The owners that store a higher ballot and have never seen the write.
    var superseded = SlotSet()
    /// The owners that were asked again because they had promised a higher ballot.
    var askedAgain = SlotSet()
}

/// A get coordinated here.
struct GetOperation {
    let target: ReplyTarget
    let name: ObjectName
    var readOptions: ReadOptions
    let replicas: ReplicaSet
    let localIndex: Int
    let generation: UInt64
    let started: Instant
    let deadline: Instant
    var hedged = false
    /// When the operation last checked for silent replicas.
    var lookedAt: Instant?
    /// The latency of the local disk, once it has answered.
    var localDisk: TimeSpan?
    var machine: GetMachine
    /// The request if the key is strict. It is repeated under the lock if the replicas differ.
    let strictRequest: ClientRequest?
    /// The highest ballot that any replica reports having promised to a writer.
    var promised = WriteBallot.zero
    /// The cluster time before the first replica was read.
    var readAt = WallTime(milliseconds: 0)

    var lookAt: Instant { (self.lookedAt ?? self.started).advanced(by: QuietPeers.checkInterval) }
}

/// A request that was forwarded to an owner.
struct ForwardOperation {
    let target: ReplyTarget
    let request: ClientRequest
    let to: NodeID
    /// Whether another owner was asked before.
    let isSecond: Bool
    let started: Instant
    let deadline: Instant
    /// When the request is resent if the owner has not answered.
    var resendAt: Instant
    var wasSentAgain = false
    /// When to check next whether the owner is silent.
    var lookAt = Instant.distantFuture
    /// When a read is also sent to a second owner. `hedge` is that owner.
    var hedgeAt = Instant.distantFuture
    var hedge: NodeID?
    /// The position of a write among the forwarded writes of its key, if `ForwardingState` keeps it in order.
    var position: UInt64?
    let isWrite: Bool
    let needed: UInt8
    /// The ring generation in which the owner was chosen.
    let generation: UInt64
    /// Whether this node is an owner that delegated the write. It coordinates the write itself if `to` refuses it.
    var isDelegated = false

    /// Whether this is a plain `SET`, the only write that a pipeline sends before the key's previous write has ended.
    var isPlainSet: Bool { if case .write(let write) = self.request { write.isPlainSet } else { false } }

    /// The failure that the client receives if no answer arrives. A write may still have reached the owner.
    var unanswered: Failure {
        self.isWrite ? .unknown(needed: self.needed, got: 0) : .unavailable(needed: self.needed, got: 0)
    }
}

extension ArraySlice<NodeID> {
    /// The slot of `node` in a preference list, from 0 to N − 1.
    func slot(of node: NodeID) -> Int? {
        // Compare the raw values, because comparing `NodeID`s is a call into another module.
        for index in self.indices where self[index].rawValue == node.rawValue { return index - self.startIndex }
        return nil
    }

    /// The node at `slot` in a preference list.
    func node(at slot: Int) -> NodeID { self[self.startIndex + slot] }
}
