import GyreBase
import GyreMessages
import NIOCore

/// The owner's side of holding an object for one node at a time (docs/internals/conditional-writes.md).
extension Node {
    /// A peer wants to be the only one that changes an object, is done with it, or answers the same wish of this node.
    mutating func onClaim(from node: NodeID, _ message: ClaimMessage) {
        switch message {
        case .hold(let tag, let milliseconds, let name):
            guard !self.draining, self.now.instant >= self.holds.from else {
                return self.send(node, .claim(.refused(tag: tag)))
            }
            let span = min(.milliseconds(Int64(milliseconds)), self.options.timeoutMost)
            let claim = ClaimTable.Claim(holder: node, tag: tag, until: self.now.instant.advanced(by: span))
            let answer: ClaimMessage =
                switch self.admit(claim, for: name) {
                case .holds: .granted(tag: tag)
                case .waits: .waits(tag: tag)
                case .refused: .refused(tag: tag)
                }
            self.send(node, .claim(answer))
        case .release(let tag, let name): self.endClaim(tag, of: node, for: name)
        case .waits(let tag): self.onClaimAnswer(from: node, tag, .waits)
        case .granted(let tag): self.onClaimAnswer(from: node, tag, .holds)
        case .refused(let tag): self.onClaimAnswer(from: node, tag, .refused)
        case .renew(let tag, let round, let name):
            guard self.renewClaim(tag, of: node, for: name) else { return }
            self.send(node, .claim(.renewed(tag: tag, round: round)))
        case .renewed(let tag, let round): self.onRenewed(from: node, tag, round)
        }
    }

    /// Puts a claim in line. One that asks again is refused behind a holder that has said nothing for a second: that one may still write, and keeps the object
    /// for seconds. A holder whose connection is lost gives way soon.
    mutating func admit(_ claim: ClaimTable.Claim, for name: ObjectName) -> ClaimTable.Answer {
        let (answer, holder) = self.holds.claims.ask(claim, for: name)
        guard let holder, holder != self.me, self.peers.connected.contains(holder),
            self.peers.quiet.look(at: holder, self.now.instant) >= HoldOperation.lineInterval * 2
        else { return answer }
        return .refused
    }

    /// Holds an object for another lease; false where the claim has ended.
    mutating func renewClaim(_ tag: UInt64, of holder: NodeID, for name: ObjectName) -> Bool {
        let until = self.now.instant.advanced(by: self.options.claimFarewell)
        return self.holds.claims.renew(tag, of: holder, for: name, until: until)
    }

    /// Lets go of an object; whoever is next in line has it now.
    mutating func endClaim(_ tag: UInt64, of holder: NodeID, for name: ObjectName) {
        guard let next = self.holds.claims.end(tag, of: holder, for: name) else { return }
        self.grant(next)
    }

    /// Ends claims of holders that never said that they are done.
    mutating func expireClaims() {
        guard !self.holds.claims.isEmpty else { return }
        for claim in self.holds.claims.expire(at: self.now.instant) { self.grant(claim) }
    }

    private mutating func grant(_ claim: ClaimTable.Claim) {
        if claim.holder == self.me {
            self.onClaimAnswer(from: self.me, claim.tag, .holds)
        } else {
            self.send(claim.holder, .claim(.granted(tag: claim.tag)))
        }
    }
}
