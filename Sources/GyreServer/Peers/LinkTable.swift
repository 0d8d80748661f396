import GyreBase

/// A shell's links to its peers, indexed by node. Confined to the shell's loop.
///
/// It is a sorted array instead of a dictionary. Every message to a peer needs a lookup, peers are few, and the
/// compiler can fully inline a search without hashing. For the same reason, it compares raw values instead of
/// `NodeID`s.
struct LinkTable {
    private var entries: [(node: NodeID, link: PeerLink)] = []

    var isEmpty: Bool { self.entries.isEmpty }

    var count: Int { self.entries.count }

    var all: [PeerLink] { self.entries.map(\.link) }

    subscript(_ node: NodeID) -> PeerLink? {
        let place = self.place(of: node)
        guard place < self.entries.count, self.entries[place].node.rawValue == node.rawValue else { return nil }
        return self.entries[place].link
    }

    /// Returns a copy in which the link to `node` is replaced, or removed if `link` is nil.
    func with(_ link: PeerLink?, to node: NodeID) -> LinkTable {
        var table = self
        let place = self.place(of: node)
        if self[node] != nil { table.entries.remove(at: place) }
        if let link { table.entries.insert((node, link), at: place) }
        return table
    }

    /// The index of `node`, or the index at which it would be inserted.
    private func place(of node: NodeID) -> Int {
        var low = 0
        var high = self.entries.count
        while low < high {
            let middle = (low + high) / 2
            if self.entries[middle].node.rawValue < node.rawValue { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
