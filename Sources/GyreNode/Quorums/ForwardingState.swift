import GyreBase
import GyreMessages

/// The state that forwarded requests share: the order of the writes to each key, and the budget for hedged reads.
///
/// Pipelined writes to one key stay in order because they go to one coordinator over one connection. If another owner
/// becomes preferred, further writes are delayed until the earlier ones have ended. A large write is also delayed,
/// because it uses another connection. A refused write waits before its retry, because its coordinator may have
/// accepted a later write.
struct ForwardingState {
    /// A write that has not been sent yet.
    struct DelayedWrite {
        let request: ClientRequest
        let target: ReplyTarget
        let replicas: ReplicaSet
        let needed: UInt8
        let deadline: Instant
    }

    /// A write that its coordinator refused without any effect.
    struct RefusedWrite {
        let operation: ForwardOperation
        let position: UInt64
        let failure: Failure
        /// Whether a later plain `SET` of the key may have taken effect. Retrying this write could overwrite that
        /// `SET`.
        var isOvertaken = false
    }

    private struct Line {
        var coordinator: NodeID
        var sentCount = 1
        var lastPosition: UInt64 = 0
        /// The highest position of a plain `SET` that may have taken effect.
        var lastAppliedSet: UInt64 = 0
        var refused: [RefusedWrite] = []
        var delayed: [DelayedWrite] = []

        var hasWaitingWrites: Bool { !self.delayed.isEmpty || !self.refused.isEmpty }
    }

    /// The node may hedge one in this many forwarded reads, because unlimited hedging makes an overload worse.
    private static let readsPerHedge = 20
    private static let savedHedgesMax = 10

    private var lines: [ObjectName: Line] = [:]
    /// The keys whose delayed writes may be sent at the end of the step.
    private(set) var released: [ObjectName] = []
    /// The number of delayed and refused writes. They count toward the limit on operations in flight.
    private(set) var delayedCount = 0
    private var hedgeCredit = Self.readsPerHedge * Self.savedHedgesMax

    /// Registers a write to `coordinator` and returns its position among the writes of its key. If the write could
    /// overtake an earlier one, this instead queues the `DelayedWrite` that the closure `write` builds, and returns
    /// nil. The closure can prevent the delay by returning nil.
    mutating func admit(
        _ name: ObjectName, to coordinator: NodeID, isLong: Bool, orDelay write: () -> DelayedWrite?
    ) -> UInt64? {
        guard let index = self.lines.index(forKey: name) else {
            self.lines[name] = Line(coordinator: coordinator)
            return 0
        }
        let mayOvertake =
            isLong || self.lines.values[index].coordinator != coordinator || self.lines.values[index].hasWaitingWrites
        if mayOvertake, let write = write() {
            self.lines.values[index].delayed.append(write)
            self.delayedCount += 1
            return nil
        }
        self.lines.values[index].coordinator = coordinator
        self.lines.values[index].sentCount += 1
        self.lines.values[index].lastPosition += 1
        return self.lines.values[index].lastPosition
    }

    /// Notes that a write registered by `admit` has ended. If `refusal` is given, the write is kept for a retry.
    mutating func end(_ operation: ForwardOperation, refusal: Failure?) {
        guard let position = operation.position, let name = operation.request.name else { return }
        guard let index = self.lines.index(forKey: name) else { preconditionFailure("a forwarded write has no line") }
        if let refusal {
            let write = RefusedWrite(operation: operation, position: position, failure: refusal)
            self.lines.values[index].refused.append(write)
            self.delayedCount += 1
        } else if position > self.lines.values[index].lastAppliedSet, operation.isPlainSet {
            self.lines.values[index].lastAppliedSet = position
        }
        self.lines.values[index].sentCount -= 1
        guard self.lines.values[index].sentCount == 0 else { return }
        if self.lines.values[index].hasWaitingWrites {
            self.released.append(name)
        } else {
            self.lines.remove(at: index)
        }
    }

    func holdsWrites(of name: ObjectName) -> Bool { self.lines[name]?.hasWaitingWrites ?? false }

    /// Removes and returns the writes that no longer need to wait, in order. Refused writes precede delayed ones.
    mutating func takeReleased() -> (refused: [RefusedWrite], delayed: [DelayedWrite]) {
        var refused: [RefusedWrite] = []
        var delayed: [DelayedWrite] = []
        // Skip a key that has a write in flight again, such as a refused write that was sent to a second owner.
        for name in self.released where self.lines[name]?.sentCount == 0 {
            guard let line = self.lines.removeValue(forKey: name) else { continue }
            for var write in line.refused.sorted(by: { $0.position < $1.position }) {
                write.isOvertaken = write.position < line.lastAppliedSet && write.operation.isPlainSet
                refused.append(write)
            }
            delayed += line.delayed
        }
        self.released = []
        self.delayedCount -= refused.count + delayed.count
        return (refused, delayed)
    }

    mutating func noteRead() { self.hedgeCredit = min(self.hedgeCredit + 1, Self.readsPerHedge * Self.savedHedgesMax) }

    /// Spends the budget for one hedged read (a read that is also sent to a second owner). Returns false if the budget
    /// is exhausted.
    mutating func takeHedge() -> Bool {
        guard self.hedgeCredit >= Self.readsPerHedge else { return false }
        self.hedgeCredit -= Self.readsPerHedge
        return true
    }
}
