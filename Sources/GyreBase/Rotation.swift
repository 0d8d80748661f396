/// Chooses a few peers at a time in round-robin order, so that the rate of a periodic message does not grow with the
/// cluster. The set of peers may change between calls.
public struct Rotation: Sendable {
    /// How many peers get a periodic message in one second.
    public static let peersPerSecond = 2

    private var last: NodeID

    /// Starts with the node after `origin`, so that the members of a cluster do not all choose the same peer.
    public init(after origin: NodeID) { self.last = origin }

    /// How long it takes to visit this many peers.
    public static func duration(peers: Int) -> TimeSpan {
        .seconds(Int64((peers + Self.peersPerSecond - 1) / Self.peersPerSecond))
    }

    /// The peers whose turn it is in this second.
    public mutating func next(among peers: [NodeID]) -> [NodeID] {
        let sorted = peers.sorted()
        let start = sorted.firstIndex { $0 > self.last } ?? 0
        let chosen = (0..<min(Self.peersPerSecond, sorted.count)).map { sorted[(start + $0) % sorted.count] }
        self.last = chosen.last ?? self.last
        return chosen
    }
}
