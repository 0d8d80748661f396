/// The rates at which a node moves data in a ring change. The node reports them in its status, so that the duration of
/// a planned change can be estimated.
///
/// The defaults describe a node with two processors, and apply to versions that do not report their rates.
public struct TransferPace: Hashable, Sendable {
    /// The minimum share of the moving partitions that a node must gain to fetch at the rate `keysAlone`.
    public static let aloneShareLeast = 0.5
    /// Without this counter, the previous release divides `keysShared` among the nodes.
    private static let perNodeCounter = "pace_per_node"

    /// Keys fetched per second when the node gains most of the moving partitions.
    public var keysAlone: UInt64 = 57_000
    /// Keys per second for each of several nodes that gain partitions.
    public var keysShared: UInt64 = 20_000
    /// Bytes fetched per second.
    public var bytes: UInt64 = 64 << 20
    /// Steps per second, summed over all partitions that the node hands over. A step either compares a partition with
    /// one owner, or deletes one page of keys.
    public var handoverSteps: UInt64 = 200
    /// The number of keys that one step of a handover deletes.
    public var pageKeys: UInt64 = 128

    private static var fields: [(name: String, path: WritableKeyPath<TransferPace, UInt64>)] {
        [
            ("pace_keys_alone", \.keysAlone), ("pace_keys_shared", \.keysShared), ("pace_bytes", \.bytes),
            ("pace_handover_steps", \.handoverSteps), ("pace_page_keys", \.pageKeys),
        ]
    }

    /// Reads the rates from `report`, using the defaults for missing ones. Every rate is at least 1.
    public init(_ report: NodeStatus? = nil) {
        for (name, path) in Self.fields {
            if let counter = report?.counters.first(where: { $0.name == name }) {
                self[keyPath: path] = max(1, counter.value)
            }
        }
    }

    /// The rates as counters of a status report.
    public var counters: [NodeStatus.Counter] {
        Self.fields.map { NodeStatus.Counter(name: $0.name, value: self[keyPath: $0.path]) }
            + [NodeStatus.Counter(name: Self.perNodeCounter, value: 1)]
    }

    /// Keys per second for a node that gains `share` (0 to 1) of all moving partitions.
    public func keysPerSecond(share: Double) -> Double {
        Double(share < Self.aloneShareLeast ? self.keysShared : self.keysAlone)
    }
}
