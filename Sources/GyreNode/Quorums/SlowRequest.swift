public import GyreBase
import GyreMessages
public import NIOCore

/// Describes a request that took longer than `NodeOptions.slowThreshold`, including its quorum and its timings.
public struct SlowRequest: Hashable, Sendable {
    public enum Operation: String, Hashable, Sendable {
        case put, get, delete
    }

    public var operation: Operation
    public var bucket: ByteBuffer
    /// The token of the key. The key itself is omitted because it may be confidential.
    public var token: Token
    /// R or W.
    public var needed: Int
    /// The number of replicas that had answered the read or stored the write when the client was answered.
    public var got: Int
    /// Whether the request succeeded.
    public var isDone: Bool
    /// The replicas in order of preference, with each fallback in the slot of the owner that it replaced.
    public var asked: [NodeID]
    /// The time until the local disk answered, or nil if it had not answered.
    public var localDisk: TimeSpan?
    /// The time until the client was answered.
    public var total: TimeSpan
    /// Whether a further replica was asked because one was slow.
    public var wasHedged: Bool
    /// The owner to which the request was forwarded. If set, `asked` contains only this owner, and `got` is 0 unless
    /// the request succeeded.
    public var handedTo: NodeID?
}

extension Node {
    /// Whether a request that began at `started` has reached the slow threshold.
    func isSlow(since started: Instant) -> Bool {
        guard let threshold = self.options.slowThreshold else { return false }
        return self.now.instant.since(started) >= threshold
    }

    /// Reports the write if it was slow.
    mutating func noteSlow(_ put: PutOperation, isDone: Bool) {
        guard let threshold = self.options.slowThreshold else { return }
        let total = self.now.instant.since(put.started)
        guard total >= threshold else { return }
        let slow = SlowRequest(
            operation: put.request.isPut ? .put : .delete, bucket: put.name.bucket, token: put.name.token,
            needed: put.machine.needed, got: put.machine.acked.count, isDone: isDone,
            asked: put.replicas.all.map { put.replicas.node(at: $0) }, localDisk: put.localDisk, total: total,
            wasHedged: false)
        self.event(.slow(slow))
    }

    /// Reports the read if it was slow.
    mutating func noteSlow(_ get: GetOperation, isDone: Bool) {
        guard let threshold = self.options.slowThreshold else { return }
        let total = self.now.instant.since(get.started)
        guard total >= threshold else { return }
        let slow = SlowRequest(
            operation: .get, bucket: get.name.bucket, token: get.name.token, needed: get.machine.needed,
            got: get.machine.answered.count, isDone: isDone, asked: get.replicas.all.map { get.replicas.node(at: $0) },
            localDisk: get.localDisk, total: total, wasHedged: get.hedged)
        self.event(.slow(slow))
    }

    /// Reports the forwarded request if it was slow.
    mutating func noteSlow(_ round: ReadRound) {
        guard self.isSlow(since: round.started) else { return }
        for entry in round.entries {
            let slow = SlowRequest(
                operation: .get, bucket: entry.name.bucket, token: entry.name.token, needed: 2, got: 2, isDone: true,
                asked: [self.me, round.partner], localDisk: .zero, total: self.now.instant.since(round.started),
                wasHedged: false)
            self.event(.slow(slow))
        }
    }

    mutating func noteSlow(_ forward: ForwardOperation, isDone: Bool) {
        guard let threshold = self.options.slowThreshold, let name = forward.request.name else { return }
        let total = self.now.instant.since(forward.started)
        guard total >= threshold else { return }
        let operation: SlowRequest.Operation
        switch forward.request {
        case .write(.put): operation = .put
        case .write(.delete): operation = .delete
        case .get: operation = .get
        case .list, .query, .admin: return
        }
        let slow = SlowRequest(
            operation: operation, bucket: name.bucket, token: name.token, needed: Int(forward.needed),
            got: isDone ? Int(forward.needed) : 0, isDone: isDone, asked: [forward.to], total: total, wasHedged: false,
            handedTo: forward.to)
        self.event(.slow(slow))
    }
}
