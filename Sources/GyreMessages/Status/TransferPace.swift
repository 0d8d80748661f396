/// The rates at which a node moves data in a ring change. The node reports them in its status, so that the duration of
/// a planned change can be estimated.
///
/// The defaults describe a node with two processors, and apply to a node that does not answer.
public struct TransferPace: Codable, Hashable, Sendable {
    /// The minimum share of the moving partitions that a node must gain to fetch at the rate `keysAlone`.
    public static let aloneShareLeast = 0.5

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

    public init() {}

    /// Keys per second for a node that gains `share` (0 to 1) of all moving partitions.
    public func keysPerSecond(share: Double) -> Double {
        Double(max(1, share < Self.aloneShareLeast ? self.keysShared : self.keysAlone))
    }
}
