import GyreBase

/// The peers to which this node has a link, grouped by whether they support `FormatVersion.directMessages`.
struct PeerLinks {
    /// Up to this many members, each `Offer` and each report about blocked clients goes to every node.
    static let smallClusterMax = 9

    /// The peers that support `FormatVersion.directMessages`, sorted.
    private(set) var current: [NodeID] = []
    /// The other peers, which rely on broadcasts, sorted.
    private(set) var older: [NodeID] = []

    func contains(_ node: NodeID) -> Bool { self.current.contains(node) || self.older.contains(node) }

    mutating func add(_ node: NodeID, isCurrent: Bool) {
        self.remove(node)
        if isCurrent {
            self.current = (self.current + [node]).sorted()
        } else {
            self.older = (self.older + [node]).sorted()
        }
    }

    mutating func remove(_ node: NodeID) {
        self.current.removeAll { $0 == node }
        self.older.removeAll { $0 == node }
    }
}
