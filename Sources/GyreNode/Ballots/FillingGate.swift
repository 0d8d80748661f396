import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages

/// The operations that must end before this node serves a comparison to a node that is filling a partition or closing
/// its floor (docs/internals/strict-keys.md).
///
/// That node does not know the promises of its predecessor. It does not need them once it has every record that was
/// proposed under them. Each such record is first stored by an owner whose lock still stands.
struct FillingGate {
    fileprivate let tokens: ClosedRange<Token>
    fileprivate var grants: [(name: ObjectName, grant: LockGrantTable.LockGrant)]
    /// The gets that may have counted an answer of the predecessor.
    fileprivate var gets: [UInt64]
    /// The disk writes that were in flight when the last of those grants and gets ended; nil until then.
    fileprivate var writes: [UInt64]?
}

extension Node {
    /// The gate that `node` must pass before it compares these tokens with this node; nil if it need not wait. Also
    /// sends this node's ballot floor to `node`.
    mutating func fillingGate(for node: NodeID, about tokens: ClosedRange<Token>) -> FillingGate? {
        guard self.hasAdopted(.ballots),
            self.otherRing != nil || self.membership.record(of: node) == nil || self.isPeerRebuilding(node)
        else { return nil }
        // That node has not seen the tombstones that were removed here.
        if self.ballots.counter.floor > .zero { self.send(node, .lock(.floor(self.ballots.counter.floor.number))) }
        return self.gate(about: tokens)
    }

    /// The gate for a node that is known to lack promises; nil if it need not wait.
    mutating func gate(about tokens: ClosedRange<Token>) -> FillingGate? {
        var gets: [Int] = []
        self.gets.indices(into: &gets) { $0.strictRequest != nil && tokens.contains($0.name.token) }
        let grants = self.locks.grants.leases(in: tokens).filter { self.usesBallots(in: $0.name.bucket) }
        var gate = FillingGate(tokens: tokens, grants: grants, gets: gets.map { self.gets.tag($0) })
        return self.isOpen(&gate) ? nil : gate
    }

    /// Whether all operations that the gate waits for have ended.
    func isOpen(_ gate: inout FillingGate) -> Bool {
        gate.grants.removeAll { !self.locks.grants.isGranted($0.grant.tag, of: $0.grant.holder, for: $0.name) }
        gate.gets.removeAll { self.gets.index(of: $0) == nil }
        guard gate.grants.isEmpty, gate.gets.isEmpty else { return false }
        let writes = gate.writes ?? self.ballots.pendingWrites.tags(in: gate.tokens)
        gate.writes = writes.filter { self.ballots.pendingWrites.contains(tag: $0) }
        return gate.writes == []
    }
}
