import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Whom the answer to an operation goes to.
enum ReplyTarget: Sendable {
    /// A client of this node.
    case client(ReplyAddress)
    /// A peer that forwarded a client's operation under its own tag.
    case peer(NodeID, tag: UInt64)
    /// A hold of this node, whose put it is.
    case lock(UInt64)
    /// A `ClearOperation` of this node, and the place of what it asks for.
    case clear(UInt64, place: Int)
    /// What another region has sent, and the place in it.
    case region(UInt64, place: Int)
    /// The `ClusterSurvey` of a connection to another region.
    case survey(connection: UInt64)
    /// The `SetQueue` with this number, whose batch is being written.
    case setQueue(UInt64)
    /// The verification of the merge with this tag.
    case verification(UInt64)
    /// The node itself, which does not wait for it.
    case nobody

    /// Whether the request came from outside the node, and may therefore arrive twice.
    var isClientOrPeer: Bool {
        switch self {
        case .client, .peer: true
        case .lock, .clear, .region, .survey, .setQueue, .verification, .nobody: false
        }
    }

    /// A listing for a survey asks all owners, and shows each object as its encoded name.
    var isSurvey: Bool { if case .survey = self { true } else { false } }

    /// Whether the operation may still be forwarded; once is enough.
    var mayForward: Bool {
        switch self {
        case .client, .lock, .clear, .survey, .setQueue, .verification, .nobody: true
        case .peer, .region: false
        }
    }
}

/// What is known about a request before its replicas are chosen.
struct Route {
    let target: ReplyTarget
    /// R or W.
    let needed: Needed
    /// PR or PW.
    let primariesNeeded: Needed
    let deadline: Instant
    /// Whether it is linearizable, and the ballot of a write that has one.
    var isStrict = false
    var proposal: WriteProposal?
    /// False if this node must forward it even as an owner.
    var mayCoordinate = true
}

/// What was settled about an operation when it was let in.
struct Admission {
    let target: ReplyTarget
    let replicas: ReplicaSet
    /// This node's place.
    let localIndex: Int
    /// Whether fallbacks count.
    let isSloppy: Bool
    /// W.
    let needed: Needed
    /// PW.
    let primariesNeeded: Needed
    let deadline: Instant
    /// As in `Route`.
    var isStrict = false
    var proposal: WriteProposal?
}

/// A put or delete coordinated here.
struct PutOperation {
    let target: ReplyTarget
    /// Further callers that sent the same request while it was under way.
    var followers: [ReplyTarget] = []
    let request: ClientRequest
    let id: RequestID
    let name: ObjectName
    var replicas: ReplicaSet
    let localIndex: Int
    /// Whether a fallback may take the place of an owner that fails meanwhile, and how many have.
    let isSloppy: Bool
    var fallbacks = 0
    let started: Instant
    var deadline: Instant
    /// When replicas that have not answered are sent the record once more.
    var resendAt: Instant
    /// When it is looked whether they have said anything meanwhile, and whether others were asked in the place of some that have not.
    var lookAt = Instant.distantFuture
    var hasPassedBy = false
    /// The owners that were sent the record during the own sync, and those of them that have it on disk before it has ended.
    var early = (sent: SlotSet(), acked: SlotSet())
    var machine: PutMachine
    /// The state of the ring that it was begun under.
    let generation: UInt64
    /// The record that stands on the own disk, and its context, once it does.
    var stored: (record: ByteBuffer, context: VersionVector)?
    /// How long the own disk took, once it has answered.
    var localDisk: TimeSpan?
    /// The ballot of a write to a strict key.
    let ballot: WriteBallot?
    /// Whether it is a plain `SET` that holds the local lock of its key.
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
    /// When it was last looked whether replicas that have not answered say anything.
    var lookedAt: Instant?
    /// How long the own disk took, once it has answered.
    var localDisk: TimeSpan?
    var machine: GetMachine
    /// The request if the key is strict. It is repeated under the lock if the replicas differ.
    let strictRequest: ClientRequest?
    /// The highest promise that a replica has reported.
    var promised = WriteBallot.zero
    /// The cluster time before the first replica was read.
    var readAt = WallTime(milliseconds: 0)

    var lookAt: Instant { (self.lookedAt ?? self.started).advanced(by: QuietPeers.checkInterval) }
}

/// A client's operation handed to an owner.
struct ForwardOperation {
    let target: ReplyTarget
    let request: ClientRequest
    let to: NodeID
    /// Whether another owner was asked before.
    let isSecond: Bool
    let started: Instant
    let deadline: Instant
    /// When an owner that has not answered is sent it once more, and whether it was.
    var resendAt: Instant
    var wasSentAgain = false
    /// When it is looked whether the owner has said anything meanwhile.
    var lookAt = Instant.distantFuture
    /// When a read is also sent to a second owner, and that owner.
    var hedgeAt = Instant.distantFuture
    var hedge: NodeID?
    /// The position of a write among the forwarded writes of its key, if `ForwardingState` keeps it in order.
    var position: UInt64?
    let isWrite: Bool
    let needed: UInt8
    /// The state of the ring by which the owner was chosen.
    let generation: UInt64
    /// Whether this node is an owner, and coordinates the write itself if the other owner refuses it.
    var isDelegated = false

    /// Only plain `SET`s are sent by a pipeline before the previous write of their key has ended.
    var isPlainSet: Bool { if case .write(let write) = self.request { write.isPlainSet } else { false } }

    /// What its client is told when no answer will come. A write may have reached the owner.
    var unanswered: Failure {
        self.isWrite ? .unknown(needed: self.needed, got: 0) : .unavailable(needed: self.needed, got: 0)
    }
}

extension ArraySlice<NodeID> {
    /// The place of `node` in a preference list, 0 to N − 1.
    func slot(of node: NodeID) -> Int? {
        // Numbers are compared in place; comparing nodes is a call into another module.
        for index in self.indices where self[index].rawValue == node.rawValue { return index - self.startIndex }
        return nil
    }

    /// The node at a place of a preference list.
    func node(at slot: Int) -> NodeID { self[self.startIndex + slot] }
}
