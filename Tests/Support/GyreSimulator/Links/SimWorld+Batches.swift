import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

extension SimulationOptions {
    /// Whether the nodes of this run receive messages in batches. Runs with an injected bug do not, because several of
    /// the bugs change single messages as they arrive.
    var batchesMessages: Bool { self.plantedBug == nil && self.seed % 5 != 0 }
}

/// The network loses, repeats and reorders single messages, so batches are formed where they arrive.
extension SimWorld {
    /// How long a message waits for others on its connection.
    private static let batchDelay = TimeSpan.microseconds(500)

    /// Delivers `first` together with the messages that directly follow it on its connection.
    func deliverBatch(beginningWith first: PeerMessage, from: Int, to: Int, connection: UInt64) throws(Violation) {
        let sender = self.nodes[from].id
        var batch = MessageBatch()
        guard batch.append(first) else { return try self.feed(to, .peer(sender, first)) }
        let limit = self.queue.now.advanced(by: Self.batchDelay)
        while !batch.isFull, case .frame(from, to, connection, let bytes)? = self.queue.peek(until: limit),
            case .peer(let message)? = try self.decode(bytes, from: from, at: to),
            !self.duplicatedForwards.isWithdrawn(message, frame: bytes, from: from), batch.append(message)
        {
            _ = self.queue.next(until: limit)
            _ = try self.arrive(bytes, from: from, at: to)
            self.marks[.batched, default: 0] += 1
        }
        var frame = ByteBuffer()
        batch.end(into: &frame)
        guard case .batch(let messages) = try self.decode(frame, from: from, at: to) else {
            throw Violation("wire", "node \(to) decoded a batch as another frame")
        }
        try self.feed(to, .batch(sender, messages))
    }
}
