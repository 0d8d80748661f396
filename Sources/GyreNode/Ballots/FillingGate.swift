import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages

/// The operations that must end before this node serves a comparison to a peer that lacks earlier promises
/// (docs/internals/strict-keys.md).
///
/// Such a peer is taking over a partition from a predecessor, or has forgotten its own promises (`OpenFloor`). It does
/// not need the promises once it has every record that was proposed under them. Such a record is first stored by an
/// owner while that owner's lock grant is in force. The comparison therefore sees it if it waits for the current grants
/// and their disk writes.
struct FillingGate {
    fileprivate let tokens: ClosedRange<Token>
    fileprivate var grants: [(name: ObjectName, grant: LockGrantTable.LockGrant)]
    /// The tags of the gets that may have counted an answer from the peer's predecessor.
    fileprivate var gets: [UInt64]
    /// The disk writes that were in flight when the last of those grants and gets ended; nil until then.
    fileprivate var writes: [UInt64]?
}

extension Node {
    /// Returns the operations that must end before `node` may compare these tokens with this node, or nil if it need
    /// not wait. Also tells `node` the ballot that new proposals must exceed.
    mutating func fillingGate(for node: NodeID, about tokens: ClosedRange<Token>) -> FillingGate? {
        guard
            self.hasOtherRing || self.membership.record(of: node) == nil || self.isPeerRebuilding(node)
        else { return nil }
        // Send the ballot floor, because `node` has not seen the ballots of the tombstones that were removed here.
        if self.ballots.counter.floor > .zero { self.send(node, .lock(.floor(self.ballots.counter.floor.number))) }
        return self.gate(about: tokens)
    }

    /// Returns the operations on these tokens that a peer without earlier promises must wait for; nil if there are
    /// none.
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
