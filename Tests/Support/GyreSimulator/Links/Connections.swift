/// The connections between nodes, as each end sees them.
///
/// A pair has at most one connection. Connections are numbered, so that frames from an old one can be recognized. Each
/// end learns separately that a connection has closed.
struct Connections: Sendable {
    private let nodeCount: Int
    /// The number of the newest connection of each pair.
    private var numbers: [UInt64]
    /// The connection that each end believes to be open, or zero for none.
    private var open: [UInt64]

    init(nodeCount: Int) {
        self.nodeCount = nodeCount
        self.numbers = Array(repeating: 0, count: nodeCount * nodeCount)
        self.open = Array(repeating: 0, count: nodeCount * nodeCount)
    }

    /// The connection to `other` that `node` believes to be open; zero for none.
    func number(at node: Int, to other: Int) -> UInt64 { self.open[node * self.nodeCount + other] }

    /// Whether both ends consider the same connection open.
    func isWhole(_ a: Int, _ b: Int) -> Bool {
        let number = self.number(at: a, to: b)
        return number != 0 && number == self.number(at: b, to: a)
    }

    /// Opens a new connection at both ends.
    mutating func connect(_ a: Int, _ b: Int) {
        let pair = min(a, b) * self.nodeCount + max(a, b)
        self.numbers[pair] += 1
        self.open[a * self.nodeCount + b] = self.numbers[pair]
        self.open[b * self.nodeCount + a] = self.numbers[pair]
    }

    /// Closes one end.
    mutating func close(at node: Int, to other: Int) { self.open[node * self.nodeCount + other] = 0 }
}
