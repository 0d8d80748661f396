import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import NIOCore

/// What nodes tell each other of their clocks, so that all go by one time (docs/internals/causality.md).
extension Node {
    /// How often peers are told, unless there are too many for that. A clock that was set is told of at once.
    static let clocksInterval = TimeSpan.seconds(5)

    /// Whether the node has so many peers that it reports its clocks to a few of them each second, in turn.
    private var rotatesClocks: Bool { Rotation.duration(peers: self.peers.connected.count) > Self.clocksInterval }

    /// Tells a peer that has come first of all what the clocks here show, and waits for what it says: until then no write may count on it,
    /// since its date could be earlier than that of one which the peer has acknowledged meanwhile.
    mutating func greetWithClocks(_ node: NodeID) {
        if !self.peers.unheard.contains(node) { self.peers.unheard.append(node) }
        let (wall, hybrid) = self.clocks.cluster.told(at: self.now)
        let others = self.clocks.cluster.readings(onlyDisconnected: false, at: self.now)
        self.send(node, .clocks(wall: wall, hybrid: hybrid, others: others))
        self.shareBallotCounter(with: node)
        if self.clocks.handshakes[node] == nil { self.clocks.handshakes[node] = self.now.instant }
        // The peer's report can arrive before there is a connection over which to probe it.
        if self.clocks.probes[node] != nil { self.probeClock(of: node) }
    }

    /// A new peer has said something: its clocks, or, where it speaks an older version of the protocol, anything else.
    mutating func noteHeard(_ node: NodeID) {
        guard let index = self.peers.unheard.firstIndex(of: node) else { return }
        self.peers.unheard.remove(at: index)
        self.noteReachable()
    }

    /// A peer has said what its clocks show.
    mutating func onClocks(of node: NodeID, wall: WallTime, hybrid: HybridTime, others: [ClockReading]) {
        let format = self.membership.record(of: node)?.format ?? .unversioned
        var delay: ClusterClock.Delay = format >= .openPromises ? .unknown : .unmeasurable
        if !self.clocks.cluster.hasReading(of: node) {
            delay = .atMost(self.now.instant.since(self.clocks.handshakes[node] ?? self.now.instant))
        }
        let result = self.clocks.cluster.hear(
            of: node, wall: wall, hybrid: hybrid, others: others, delay: delay, at: self.now)
        if result.needsProbe { self.probeClock(of: node) }
        // If the peer's machine was suspended, all its readings of other clocks are behind until they are renewed.
        if result.jump >= ClusterClock.differenceMax, self.rotatesClocks { self.sendClocks(to: [node]) }
    }

    /// Asks a peer for its clocks. If the probe is lost or its answer is slow, the peer's next report causes another.
    private mutating func probeClock(of node: NodeID) {
        if self.clocks.probes[node] == nil { self.clocks.probes[node] = self.now.instant }
        self.send(node, .clockProbe(tag: UInt64(clamping: self.now.instant.nanoseconds), .question))
    }

    /// Answers a probe, or applies an answer. The tag is the instant at which the question was sent.
    mutating func onClockProbe(from node: NodeID, _ tag: UInt64, _ probe: ClockProbe) {
        switch probe {
        case .question:
            let wall = self.clocks.cluster.told(at: self.now).wall
            let others = self.clocks.cluster.readings(onlyDisconnected: false, at: self.now)
            self.send(node, .clockProbe(tag: tag, .answer(wall: wall, others: others)))
        case .answer(let wall, let others):
            let sentAt = Instant(nanoseconds: Int64(clamping: tag))
            guard let first = self.clocks.probes[node], first <= sentAt, sentAt <= self.now.instant else { return }
            let result = self.clocks.cluster.hear(
                of: node, wall: wall, hybrid: .zero, others: others, delay: .atMost(self.now.instant.since(sentAt)),
                at: self.now)
            // After a slow round trip, the answer to a later probe may be more precise.
            self.clocks.probes[node] = result.needsProbe ? sentAt : nil
        }
    }

    /// Renews the readings of peers that were cut off or paused. The last report that they got may have waited in a
    /// socket, and their next turn can be far away.
    mutating func renewClocks(atPeersMissingFrom earlier: [NodeID]) {
        guard self.rotatesClocks else { return }
        let known = Set(earlier)
        self.sendClocks(to: self.peers.reachable.filter { !known.contains($0) })
    }

    private mutating func sendClocks(to nodes: [NodeID]) {
        guard !nodes.isEmpty else { return }
        let (wall, hybrid) = self.clocks.cluster.told(at: self.now)
        let others = self.clocks.cluster.readings(onlyDisconnected: true, at: self.now)
        for node in nodes where node != self.me {
            self.send(node, .clocks(wall: wall, hybrid: hybrid, others: others))
            self.shareBallotCounter(with: node)
        }
    }

    /// A record came from another node: what is written here from now on is dated later.
    mutating func observe(_ record: ByteBuffer) {
        if let date = Siblings.latestTime(of: record) { self.clocks.cluster.observe(date, at: self.now) }
    }

    /// Tells all peers now and then what the clocks here show, and the operator whose clock is wrong.
    mutating func tellClocks() {
        let isDue = self.now.instant >= self.clocks.tellAt
        if self.clocks.cluster.takeWasSet() || isDue && !self.rotatesClocks {
            self.sendClocks(to: self.peers.connected)
        } else if self.rotatesClocks, self.now.instant >= self.clocks.rotateAt {
            self.clocks.rotateAt = self.now.instant.advanced(by: .seconds(1))
            var rotation = self.clocks.rotation ?? Rotation(after: self.me)
            self.sendClocks(to: rotation.next(among: self.peers.connected))
            self.clocks.rotation = rotation
        }
        guard isDue else { return }
        // The first round comes when peers have had the time to speak.
        let isFirst = self.clocks.tellAt == .start
        self.clocks.tellAt = self.now.instant.advanced(by: Self.clocksInterval)
        if isFirst { return }
        let members = Set(self.membership.members.filter { $0.state != .removed }.map(\.node))
        self.clocks.cluster.forget { !members.contains($0) }
        let connected = Set(self.peers.connected)
        let isKnown = { (node: NodeID) in members.contains(node) || connected.contains(node) }
        self.clocks.handshakes = self.clocks.handshakes.filter { isKnown($0.key) }
        self.clocks.probes = self.clocks.probes.filter { isKnown($0.key) }
        for difference in self.clocks.cluster.newDifferences() {
            let name = self.membership.record(of: difference.node)?.name ?? ""
            self.event(.clock(difference.node, name: name, aheadMilliseconds: difference.milliseconds))
        }
    }
}
