import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import NIOCore

/// What nodes tell each other of their clocks, so that all go by one time (docs/internals/causality.md).
extension Node {
    /// How often peers are told. A clock that was set is told of at once.
    static let clocksInterval = TimeSpan.seconds(5)

    /// Tells a peer that has come first of all what the clocks here show, and waits for what it says: until then no write may count on it,
    /// since its date could be earlier than that of one which the peer has acknowledged meanwhile.
    mutating func greetWithClocks(_ node: NodeID) {
        if !self.peers.unheard.contains(node) { self.peers.unheard.append(node) }
        let (wall, hybrid) = self.clocks.cluster.told(at: self.now)
        let others = self.clocks.cluster.readings(onlyDisconnected: false, at: self.now)
        self.send(node, .clocks(wall: wall, hybrid: hybrid, others: others))
        self.shareBallotCounter(with: node)
    }

    /// A new peer has said something: its clocks, or, where it speaks an older version of the protocol, anything else.
    mutating func noteHeard(_ node: NodeID) {
        guard let index = self.peers.unheard.firstIndex(of: node) else { return }
        self.peers.unheard.remove(at: index)
        self.noteReachable()
    }

    /// A peer has said what its clocks show.
    mutating func onClocks(of node: NodeID, wall: WallTime, hybrid: HybridTime, others: [ClockReading]) {
        self.clocks.cluster.hear(of: node, wall: wall, hybrid: hybrid, others: others, at: self.now)
    }

    /// A record came from another node: what is written here from now on is dated later.
    mutating func observe(_ record: ByteBuffer) {
        if let date = Siblings.latestTime(of: record) { self.clocks.cluster.observe(date, at: self.now) }
    }

    /// Tells all peers now and then what the clocks here show, and the operator whose clock is wrong.
    mutating func tellClocks() {
        guard self.now.instant >= self.clocks.tellAt || self.clocks.cluster.wasSet else { return }
        let (wall, hybrid) = self.clocks.cluster.told(at: self.now)
        let others = self.clocks.cluster.readings(onlyDisconnected: true, at: self.now)
        for node in self.peers.connected where node != self.me {
            self.send(node, .clocks(wall: wall, hybrid: hybrid, others: others))
            self.shareBallotCounter(with: node)
        }
        guard self.now.instant >= self.clocks.tellAt else { return }
        // The first round comes when peers have had the time to speak.
        let isFirst = self.clocks.tellAt == .start
        self.clocks.tellAt = self.now.instant.advanced(by: Self.clocksInterval)
        if isFirst { return }
        let members = Set(self.membership.members.filter { $0.state != .removed }.map(\.node))
        self.clocks.cluster.forget { !members.contains($0) }
        for difference in self.clocks.cluster.newDifferences() {
            let name = self.membership.record(of: difference.node)?.name ?? ""
            self.event(.clock(difference.node, name: name, aheadMilliseconds: difference.milliseconds))
        }
    }
}
