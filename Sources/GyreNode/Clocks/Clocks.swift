import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import NIOCore

/// The clock reports that nodes exchange so that all use the same time (docs/internals/causality.md).
extension Node {
    /// The interval between clock reports, unless there are too many peers. A clock that was set is reported
    /// immediately.
    static let clocksInterval = TimeSpan.seconds(5)

    /// Whether the node has so many peers that it reports its clocks to a few of them each second, in turn.
    private var rotatesClocks: Bool { Rotation.duration(peers: self.peers.connected.count) > Self.clocksInterval }

    /// Sends a clock report as the first message to a newly connected peer. The peer does not count toward a quorum
    /// until it has reported too. Otherwise a local write could get an earlier timestamp than one that the peer has
    /// acknowledged.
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

    /// Notes the first message from a new peer. Its clock report precedes all others.
    mutating func noteHeard(_ node: NodeID) {
        guard let index = self.peers.unheard.firstIndex(of: node) else { return }
        self.peers.unheard.remove(at: index)
        self.noteReachable()
    }

    /// Handles a peer's clock report.
    mutating func onClocks(of node: NodeID, wall: WallTime, hybrid: HybridTime, others: [ClockReading]) {
        var delay = ClusterClock.Delay.unknown
        if !self.clocks.cluster.hasReading(of: node) {
            delay = .atMost(self.now.instant.since(self.clocks.handshakes[node] ?? self.now.instant))
        }
        let result = self.clocks.cluster.hear(
            of: node, wall: wall, hybrid: hybrid, others: others, delay: delay, at: self.now)
        if result.needsProbe { self.probeClock(of: node) }
        // A forward jump may mean that the peer's machine was suspended. Its reading of this clock is then outdated.
        if result.jump >= ClusterClock.differenceMax, self.rotatesClocks { self.sendClocks(to: [node]) }
    }

    /// Asks a peer for its clocks. If the probe is lost or its answer is slow, the peer's next report causes another.
    private mutating func probeClock(of node: NodeID) {
        if self.clocks.probes[node] == nil { self.clocks.probes[node] = self.now.instant }
        self.send(node, .clockProbe(tag: UInt64(clamping: self.now.instant.nanoseconds), .question))
    }

    /// Answers a peer's probe, or handles the answer to a probe of this node. The tag is the probe's send time.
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

    /// Sends a fresh clock report to peers that were unreachable or paused. Their last report may have been delayed in
    /// a socket, and their next turn in the rotation can be far away.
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

    /// Advances the hybrid clock past the timestamps in a received record, so that later local writes have later ones.
    mutating func observe(_ record: ByteBuffer) {
        if let date = Siblings.latestTime(of: record) { self.clocks.cluster.observe(date, at: self.now) }
    }

    /// Sends the periodic clock reports, and reports members with wrong clocks to the operator.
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
        // Skip the first check, because the peers have not had time to report yet.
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
