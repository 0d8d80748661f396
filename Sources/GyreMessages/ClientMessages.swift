public import GyreBase
public import GyreCausality
public import NIOCore

/// The response to `locate`.
public struct LocationReport: Codable, Hashable, Sendable {
    /// The key's token.
    public var token: Token
    /// The partition that contains the token.
    public var partition: UInt32
    /// The primaries, in preference order.
    public var owners: [NodeID]

    public init(token: Token, partition: UInt32, owners: [NodeID]) {
        self.token = token
        self.partition = partition
        self.owners = owners
    }
}

/// A node's response to a client request.
public enum ClientResponse: Hashable, Sendable {
    /// A put or delete is durable on `acks` distinct nodes, at least `needed`.
    case stored(context: VersionVector, acks: UInt8, needed: UInt8)
    /// The key has a value. `record` is an encoded `Siblings` with at least one version that has not expired.
    case found(record: ByteBuffer)
    /// The key has no live value. The context covers the deleted versions.
    case notFound(context: VersionVector)
    /// The answer to `status`.
    indirect case status(NodeStatus)
    /// The answer to `locate`.
    indirect case location(LocationReport)
    /// The answer to `explain`.
    indirect case explained(ExplainReport)
    /// The answer to `repair` and `repairCounts`. `isOver` is true if the repair has ended. `silent` lists the
    /// participating nodes that cannot be reached.
    indirect case repairing(RepairCounts, isOver: Bool, silent: [NodeID])
    /// The answer to `bucketList`, `bucketShow` and `bucketSet`. After `bucketSet`, it shows the bucket as stored on
    /// disk.
    indirect case buckets(BucketReport)
    /// The answer to `ring`.
    indirect case ring(RingReport)
    /// The answer to `list`.
    indirect case listed(ListedNames)
    /// The answer to `query`.
    indirect case queried(QueryAnswer)
    /// The answer to `cut`.
    indirect case cut(CutResponse)
    /// The answer to `moment`.
    indirect case moment(Moment)
    /// The answer to `clear`.
    case cleared(ClearedKeys)
    /// The answer to `access`.
    indirect case access(AccessReport)
    /// The encoded answer to `inquire`, `keyCounts` or `changes`.
    indirect case inquired(ByteBuffer)
    /// The answer to `takeoverView`.
    indirect case takeoverView(TakeoverView)
    /// A request that returns nothing has succeeded.
    case done
    /// The answer to `operate`.
    indirect case operated(KeyOutcome)
    /// The request failed.
    case failed(Failure)
}

extension ClientResponse {
    /// Whether this response rejects an append to a journal in a way that lets the caller fall back to a put of the
    /// whole value. The append had no effect.
    public var refusesAppending: Bool {
        switch self {
        case .failed(.unavailable), .failed(.clocksDisagree): true
        case .failed(let failure): failure.isRetryableConflict
        default: false
        }
    }
}
