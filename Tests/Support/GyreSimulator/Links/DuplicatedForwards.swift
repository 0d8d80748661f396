import GyreMessages
import NIOCore

/// Withdraws the link's copy of a forwarded write without a ballot, once the owner has refused that write.
///
/// The sender retries such a write at another owner, so the copy would apply it twice. TCP makes no such copies. A
/// node's own repetition is still delivered, because the node then treats every failure as an unknown outcome.
struct DuplicatedForwards {
    private struct Key: Hashable {
        let sender: Int
        let tag: UInt64
    }

    /// The frames that a link has duplicated. A repetition by the node differs in its timeout.
    private var frames: [Key: ByteBuffer] = [:]
    private var refused: Set<Key> = []

    /// Observes a message that is sent as `frame`.
    mutating func noteSent(_ message: PeerMessage, frame: ByteBuffer, from: Int, to: Int, isDuplicated: Bool) {
        switch message {
        case .forward(let tag, _, .write(let write)) where isDuplicated && write.proposal == nil:
            self.frames[Key(sender: from, tag: tag)] = frame
        case .forwarded(let tag, .failed(let failure)) where !failure.mayHaveEffect:
            let key = Key(sender: to, tag: tag)
            if self.frames[key] != nil { self.refused.insert(key) }
        default: break
        }
    }

    /// Whether an arriving message must be dropped.
    func isWithdrawn(_ message: PeerMessage, frame: ByteBuffer, from: Int) -> Bool {
        guard case .forward(let tag, _, _) = message else { return false }
        let key = Key(sender: from, tag: tag)
        return self.refused.contains(key) && self.frames[key] == frame
    }
}
