public import GyreBase

/// The unique identifier of a write: its coordinator, and that node's counter (dotted version vectors, Preguiça et al.
/// 2012).
///
/// A dot is never issued twice. A node uses one counter for all keys, so its dots for one key have gaps. Safe to use
/// from any thread.
public struct Dot: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The coordinator that issued the dot.
    public let node: NodeID
    /// The coordinator's counter, at least 1.
    public let counter: UInt64

    /// `counter` must be at least 1.
    public init(node: NodeID, counter: UInt64) {
        precondition(counter >= 1, "dot counter 0 of node \(node)")
        self.node = node
        self.counter = counter
    }

    /// The node in hexadecimal, a colon, the counter.
    public var description: String { "\(self.node):\(self.counter)" }

    /// Orders by node, then by counter.
    public static func < (a: Self, b: Self) -> Bool {
        a.node == b.node ? a.counter < b.counter : a.node < b.node
    }
}
