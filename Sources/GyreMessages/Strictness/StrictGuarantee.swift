/// Whether the strict guarantee of a bucket holds, and if not, why.
public enum StrictGuarantee: UInt8, Codable, CaseIterable, Sendable {
    // On the wire; never renumber.
    /// The guarantee holds.
    case inForce = 1
    /// The bucket is not strict, because it has `conflicts=siblings`.
    case hasSiblings = 2
    /// The bucket is not strict, because its R or W is below a majority.
    case hasSmallQuorum = 3
    /// The bucket is not strict, because fallbacks may stand in for its owners.
    case hasFallbacks = 4
    /// A change of the ring must end first.
    case awaitsRing = 6
    /// Some member has not confirmed that it uses ballots for the bucket.
    case awaitsNodes = 7
    /// Some member still stores hints or partitions that it does not own, or is not ready for anti-entropy exchanges.
    case awaitsHints = 8
    /// The automatic repair is running.
    case awaitsRepair = 9

    /// Whether the bucket is configured to be strict, but the guarantee has not begun.
    public var isWaiting: Bool {
        switch self {
        case .awaitsRing, .awaitsNodes, .awaitsHints, .awaitsRepair: true
        case .inForce, .hasSiblings, .hasSmallQuorum, .hasFallbacks: false
        }
    }

    /// The state in JSON documents: `in_force`, `waiting` or `off`.
    public var word: String { self == .inForce ? "in_force" : self.isWaiting ? "waiting" : "off" }

    /// Why the bucket is not strict, or what it waits for; nil if the guarantee is in force.
    public var reason: String? {
        switch self {
        case .inForce: nil
        case .hasSiblings: "conflicts=siblings"
        case .hasSmallQuorum: "r or w is below a majority"
        case .hasFallbacks: "sloppy=on"
        case .awaitsRing: "the ring change to finish"
        case .awaitsNodes: "all nodes to confirm the switch"
        case .awaitsHints: "hints to be delivered"
        case .awaitsRepair: "the automatic repair to finish"
        }
    }

    /// The state and its reason as human-readable text.
    public var text: String {
        guard let reason = self.reason else { return "in force" }
        return self.isWaiting ? "waiting for \(reason)" : "off (\(reason))"
    }
}

/// The effective strictness of a bucket on the answering node, given the settings and the size of the cluster.
public struct BucketStrictness: Codable, Hashable, Sendable {
    /// Whether fallbacks may stand in for the bucket's owners.
    public let isSloppy: Bool
    /// The state of the strict guarantee.
    public let guarantee: StrictGuarantee

    public init(isSloppy: Bool, guarantee: StrictGuarantee) {
        self.isSloppy = isSloppy
        self.guarantee = guarantee
    }
}
