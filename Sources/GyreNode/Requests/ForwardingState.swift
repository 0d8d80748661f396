import GyreBase
import GyreMessages

/// What a node keeps across its forwarded requests. A value inside the node.
///
/// Pipelined writes of one key stay in order because they go to one coordinator over one connection. When another owner
/// is preferred, further writes are held until the earlier ones have ended. So is a long write, which travels over another
/// connection.
struct ForwardingState {
    /// A write that has not been sent yet.
    struct HeldWrite {
        let request: ClientRequest
        let target: ReplyTarget
        let replicas: ReplicaSet
        let needed: UInt8
        let deadline: Instant
    }

    private struct Line {
        var coordinator: NodeID
        var sentCount = 1
        var held: [HeldWrite] = []
    }

    /// One hedge is earned by this many forwarded reads, because unlimited hedges make an overload worse.
    private static let readsPerHedge = 20
    private static let savedHedgesMax = 10

    private var lines: [ObjectName: Line] = [:]
    /// The keys whose held writes may be sent at the end of the step.
    private(set) var released: [ObjectName] = []
    /// They count as operations in flight, which limits their number.
    private(set) var heldCount = 0
    private var hedgeCredit = Self.readsPerHedge * Self.savedHedgesMax

    /// Notes a write that is sent to `coordinator`, and returns true. If that could overtake an earlier write, it is held,
    /// unless `write` returns nil.
    mutating func admit(
        _ name: ObjectName, to coordinator: NodeID, isLong: Bool, orHold write: () -> HeldWrite?
    ) -> Bool {
        guard let index = self.lines.index(forKey: name) else {
            self.lines[name] = Line(coordinator: coordinator)
            return true
        }
        let mayOvertake =
            isLong || self.lines.values[index].coordinator != coordinator || !self.lines.values[index].held.isEmpty
        if mayOvertake, let write = write() {
            self.lines.values[index].held.append(write)
            self.heldCount += 1
            return false
        }
        self.lines.values[index].coordinator = coordinator
        self.lines.values[index].sentCount += 1
        return true
    }

    /// A write that `admit` has let pass has ended.
    mutating func end(_ name: ObjectName) {
        guard let index = self.lines.index(forKey: name) else { preconditionFailure("a forwarded write has no line") }
        self.lines.values[index].sentCount -= 1
        guard self.lines.values[index].sentCount == 0 else { return }
        if self.lines.values[index].held.isEmpty { self.lines.remove(at: index) } else { self.released.append(name) }
    }

    func holdsWrites(of name: ObjectName) -> Bool { !(self.lines[name]?.held.isEmpty ?? true) }

    /// Removes the writes that need not wait any longer, in their order.
    mutating func takeReleased() -> [HeldWrite] {
        var writes: [HeldWrite] = []
        // A refused write may have been sent to a second owner in the meantime.
        for name in self.released where self.lines[name]?.sentCount == 0 {
            writes += self.lines.removeValue(forKey: name)?.held ?? []
        }
        self.released = []
        self.heldCount -= writes.count
        return writes
    }

    mutating func noteRead() { self.hedgeCredit = min(self.hedgeCredit + 1, Self.readsPerHedge * Self.savedHedgesMax) }

    /// Whether a read may be sent to a second owner.
    mutating func takeHedge() -> Bool {
        guard self.hedgeCredit >= Self.readsPerHedge else { return false }
        self.hedgeCredit -= Self.readsPerHedge
        return true
    }
}
