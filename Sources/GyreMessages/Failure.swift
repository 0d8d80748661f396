/// Why an operation did not succeed. There is one case for each cause.
///
/// Each protocol maps the cases to its own codes in one exhaustive switch: `FailureCodec.swift` for the wire, `GyreError+Failure.swift`
/// for the Swift client, HTTP and the command line, and `Reply.text(of:)` for Redis clients.
public enum Failure: Error, Hashable, Sendable {
    /// Too few replicas could be reached; the operation had no effect that the coordinator knows of.
    case unavailable(needed: UInt8, got: UInt8)
    /// Fewer than W replicas acknowledged the write. It may still take effect.
    case unknown(needed: UInt8, got: UInt8)
    /// A limit of the node was reached; try again later.
    case overloaded
    /// Something exceeds a limit, whose value is given.
    case tooLarge(Limit, Int)
    /// The deadline passed; a write may yet take effect.
    case timeout
    /// The request is invalid. The reason is human-readable, and no code may depend on it.
    case badRequest(String)
    /// The node is not (yet) a normal member of the cluster.
    case notMember
    /// The user lacks permission. The reason is human-readable.
    case denied(String)
    /// The disks of all reachable owners are full, apart from their reserved space. Nothing was changed.
    case diskFull
    /// The result depends on the current time, and the clocks of the reachable nodes differ too much to determine it.
    /// Nothing was changed.
    case clocksDisagree
    /// The bucket can be written only in its home region, which is not this one. `bucket` is its printable name.
    indirect case readOnly(BucketHome, bucket: String? = nil)
    /// The key is a list that is stored in segments, and the request cannot read segments.
    case longList
    /// The key's record is corrupt or lost on so many owners that it cannot be read.
    case corrupt
    /// A list refers to a segment that its owners do not have.
    case missingSegment
    /// A client's transaction cannot be committed atomically while a node is down. Nothing was changed.
    case notAtomic
    /// A clear could miss acknowledged writes, because W nodes are down or have yet to receive hints.
    case absentNodes
    /// The key has a value, and the put required that it has none.
    case exists
    /// Another request holds the key's lock, and this one does not wait. Nothing was changed.
    case lockBusy
    /// Another request has kept the key locked for as long as this one could wait. Nothing was changed.
    case lockTimeout
    /// What the operation had read or locked is no longer valid. Nothing was changed, and it can start again.
    case conflict
    /// The node's response does not fit the request, which is a bug.
    case unexpectedResponse
}

extension Failure {
    /// Creates the failure for a `response` that is not the expected success.
    public init(_ response: ClientResponse) {
        if case .failed(let failure) = response { self = failure } else { self = .unexpectedResponse }
    }

    /// The refusal to change a counter or collection whose key has several siblings.
    public static let unresolvedSiblings = Failure.badRequest(
        "the key has siblings, which this change would replace; read the key, and then put or delete it")

    /// Why a `TransactionRequest` has failed; nil if it has not.
    public static func of(_ response: ClientResponse) -> Failure? {
        if case .stored = response { nil } else { Failure(response) }
    }

    /// Whether a write that has failed in this way may still take effect.
    public var mayHaveEffect: Bool {
        if case .unknown = self { true } else { self == .timeout }
    }

    /// Whether the operation conflicted with another request, so that it should release its locks and start again.
    ///
    /// This includes `exists`, which the previous release sends for both causes.
    public var isRetryableConflict: Bool { self == .lockBusy || self == .conflict || self == .exists }
}

extension Failure {
    /// The cause as one clause, for use inside a longer error message.
    ///
    /// It is not named `description`, because trace hashes and scenario files of the simulator depend on the default
    /// description, which is the name of the case.
    public var explanation: String {
        switch self {
        case .unavailable(let needed, let got): "only \(got) of \(needed) required replicas could be reached"
        case .unknown(let needed, let got):
            "\(got) of \(needed) required replicas acknowledged the write; it may still take effect"
        case .overloaded: "a node is overloaded"
        case .tooLarge(let limit, let value): "the request exceeds the limit of \(value) \(limit.unit)"
        case .timeout: "the request timed out"
        case .badRequest(let reason), .denied(let reason): reason
        case .notMember: "a node is not an active member of the cluster"
        case .diskFull: "the disks of all reachable replicas are full"
        case .clocksDisagree: "the clocks of the nodes disagree"
        case .readOnly(let home, let bucket): home.refusalText(bucket: bucket)
        case .longList: "the list is stored in segments, which this request cannot read"
        case .corrupt: "the record is corrupt or lost on its replicas"
        case .missingSegment: "a segment of the list is missing"
        case .notAtomic: "the transaction cannot be atomic while a node is down"
        case .absentNodes: "some writes cannot be found while too many nodes are down or waiting for hints"
        case .exists: "the key already exists"
        case .lockBusy: "the key is locked by another request"
        case .lockTimeout: "the key stayed locked by a slow script, transaction or node"
        case .conflict: "another request changed the key concurrently"
        case .unexpectedResponse: "a node sent an unexpected response"
        }
    }
}

extension BucketHome {
    /// Why a write to a bucket with this home is refused, and what to do.
    public func refusalText(bucket: String?) -> String {
        let subject = bucket.map { "bucket '\($0)'" } ?? "the bucket"
        let refusal = "\(subject) is read-only in this region: its home region"
        if self.isRemoved {
            let argument = bucket.map { bucketArgument($0.utf8) } ?? "BUCKET"
            return "\(refusal), \(self.region), was removed; "
                + "to make it writable, give it another home or run 'gyre bucket set \(argument) home=none'"
        }
        if self.isMoving {
            return "\(refusal) is changing to \(self.region); retry in region \(self.region) when the move has finished"
        }
        return "\(refusal) is \(self.region); connect to a node in region \(self.region) to write to it"
    }
}
