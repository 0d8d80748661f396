import GyreBase
import GyreMembership

/// Handles the opening and closing of connections to peers.
extension Node {
    mutating func onPeerUp(_ node: NodeID, _ address: PeerAddress, random: inout SeededRandom) {
        if self.peers.connected.contains(node) {
            self.keepFromResending(to: node)
        } else {
            self.peers.connected.append(node)
        }
        self.peers.quiet.forget(node)
        self.peers.watch.add(node)
        self.greetWithLease(node, at: address)
        self.tellMemberLeases(to: node)
        self.tellBacklogs(to: node)
        self.greetWithClocks(node)
        if !self.locks.releasesOwed.isEmpty { self.sendReleasesOwed(to: node) }
        self.ringChange.witnesses[node] = nil
        self.withMembership { membership, now, out in
            membership.onPeerUp(node, address: address, at: now, random: &random, into: &out)
        }
        self.greetWithStrictness(node)
        self.greetWithBuckets(node)
        self.greetWithAccess(node)
        self.greetWithRegions(node)
        self.tellRing(to: node, wantsRest: true)
        self.tombstones.interrupt(by: node, &self)
        self.gaps.interrupt(by: node, &self)
        self.gaps.retry(at: self.now.instant)
    }

    mutating func onPeerDown(_ node: NodeID, random: inout SeededRandom) {
        self.peers.connected.removeAll { $0 == node }
        self.peers.unheard.removeAll { $0 == node }
        self.peers.watch.remove(node)
        self.clocks.cluster.disconnect(node)
        self.clocks.handshakes[node] = nil
        self.ringChange.witnesses[node] = nil
        self.ringChange.versions[node] = nil
        self.withMembership { membership, now, out in
            membership.onPeerDown(node, at: now, random: &random, into: &out)
        }
        self.giveUpOn(node)
        self.tombstones.interrupt(by: node, &self)
        self.gaps.interrupt(by: node, &self)
    }
}
