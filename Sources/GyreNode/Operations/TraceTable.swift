import GyreBase
import GyreMessages

/// The trace contexts of the operations in flight, by tag.
///
/// The table is empty while no request is traced, and then costs one comparison per step. Beyond `countMax` traced
/// operations, further ones run without propagating their trace to other nodes.
struct TraceTable {
    /// The maximum number of operations in flight whose trace is propagated to other nodes.
    static let countMax = 1_024

    /// The trace of the input that is being handled.
    var incoming: TraceContext?
    /// The operations that have a trace, in the order they began.
    private(set) var tags: [UInt64] = []
    private(set) var contexts: [UInt64: TraceContext] = [:]

    /// Whether no operation has a trace.
    var isEmpty: Bool { self.tags.isEmpty }

    /// Associates the operation that has `tag` with the trace of the current input, if any.
    mutating func keep(_ tag: UInt64) {
        guard let incoming = self.incoming, self.tags.count < Self.countMax else { return }
        self.tags.append(tag)
        self.contexts[tag] = incoming
    }

    /// Removes all operations except `tags`, which must be in the table.
    mutating func retain(_ tags: [UInt64]) {
        guard tags.count < self.tags.count else { return }
        var kept: [UInt64: TraceContext] = [:]
        for tag in tags { kept[tag] = self.contexts[tag] }
        self.tags = tags
        self.contexts = kept
    }

    /// Wraps each request to a peer in its operation's trace context, for the effects from index `first` onward.
    func mark(_ effects: inout [NodeEffect], from first: Int) {
        for index in first..<effects.count {
            guard case .send(let node, let message) = effects[index], let tag = message.tracedTag,
                let context = self.contexts[tag]
            else { continue }
            effects[index] = .send(node, .traced(context, message))
        }
    }
}
