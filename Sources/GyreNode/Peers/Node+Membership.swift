import GyreBase
import GyreMembership
import GyreMessages
import GyreRing

/// Connects the node to its `Membership` state machine.
extension Node {
    /// The members, except those that were removed or that failed before they had received the cluster ID.
    ///
    /// Such a node stores no data and serves no client. If it returns, it joins as a new node does.
    var joinedMembers: [MemberRecord] {
        self.membership.members.filter { record in
            let hasNeverJoined =
                record.liveness == .dead && self.ringState.clusterID != nil && !record.hasClusterID
                && !self.ringState.participants.contains(record.node)
            return record.state != .removed && !hasNeverJoined
        }
    }

    /// Whether this node has the member record of every owner.
    var knowsAllOwners: Bool {
        self.isFormed && self.ring.members.allSatisfy { self.membership.record(of: $0.node) != nil }
    }

    /// Runs `body` on the membership state machine, and applies the resulting effects to the node. `sender` is the
    /// peer whose message `body` handles, if any.
    mutating func withMembership(
        sender: NodeID? = nil, _ body: (inout Membership, Instant, inout [MembershipEffect]) -> Void
    ) {
        self.membershipEffects.removeAll(keepingCapacity: true)
        body(&self.membership, self.now.instant, &self.membershipEffects)
        var ringChanged = false
        var haveRecordsChanged = false
        var dead: [NodeID] = []
        for effect in self.membershipEffects {
            switch effect {
            case .send(let node, let message): self.send(node, .membership(message))
            case .dial(let address): self.effects.append(.dial(address))
            case .memberChanged(let node, let old, let new):
                haveRecordsChanged = true
                self.event(.member(node, new))
                if new == .dead { self.peers.quiet.forget(node) }
                // The dead node may have writes that it has not sent to other regions, so the other owners must
                // compare.
                if new == .dead, old != nil { self.noteLoss() }
                // A node that announces its shutdown still answers requests. It is a suspect by then if the gossip of
                // another member has overtaken the announcement.
                if old == .suspect, new == .dead, node != sender { dead.append(node) }
            case .ringChanged: ringChanged = true
            case .becameNormal: self.event(.normal)
            case .persist:
                haveRecordsChanged = true
                self.effects.append(.persist(self.membership.members))
            case .duplicateIdentity(let address): self.event(.duplicateIdentity(address))
            case .keepFormat(let isCurrent):
                self.hasAdoptedCurrent = isCurrent
                self.hasUsedOrderedBuckets = false
                self.effects.append(.keepFormat(isCurrent: isCurrent))
            case .diskIsBehind:
                self.peers.isDiskBehind = true
                self.regions.standing.isDiskBehind = true
                self.event(.diskIsBehind)
            }
        }
        if haveRecordsChanged { dead += self.readMemberHealth() }
        self.noteReachable()
        // The connection is still open, so requests to the dead node would otherwise wait until their deadline.
        for node in dead where self.peers.connected.contains(node) { self.giveUpOn(node) }
        if ringChanged { self.onMembersChanged() }
    }

    /// Recomputes the set of reachable peers.
    mutating func noteReachable() {
        let earlier = self.peers.reachable
        self.peers.reachable =
            self.peers.connected.filter {
                $0 != self.me && self.membership.isAlive($0) && !self.peers.unheard.contains($0)
                    && !self.peers.stalled.contains($0)
            } + [self.me]
        self.peers.reachable.sort()
        self.startup.noteReachable(self.peers.reachable)
        self.renewClocks(atPeersMissingFrom: earlier)
    }

    /// Retires the member that this node has replaced, whose identity is no longer needed.
    mutating func retireReplaced() {
        self.withMembership { membership, now, out in
            membership.retireReplaced(at: now, into: &out)
        }
    }
}
