public import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// The tag of a request that only measures a peer. It belongs to no operation, so its answer is otherwise ignored.
///
/// The bits are sent to other nodes: a marker in the top byte, a `SlownessReport` in the next, and a sequence number.
enum ProbeTag {
    private static let marker: UInt64 = 0x0F

    static func make(sequence: UInt32, report: SlownessReport) -> UInt64 {
        Self.marker << 56 | UInt64(report.rawValue) << 48 | UInt64(sequence)
    }

    /// The report in a probe's tag; nil for any other tag.
    static func report(in tag: UInt64) -> SlownessReport? {
        tag >> 56 == Self.marker ? SlownessReport(rawValue: UInt8(truncatingIfNeeded: tag >> 48)) : nil
    }
}

/// How a node measures its peers, and which of them it asks last (docs/internals/membership.md#slow-nodes).
extension Node {
    private static let probeInterval = TimeSpan.milliseconds(250)
    /// Writes of records larger than this are not timed, because they are slow even at a healthy peer.
    static let timedBytesMax = 64 << 10

    // MARK: - Measuring

    /// Starts timing a request that is about to be sent to `node`, which will answer under `tag`.
    mutating func time(_ kind: RequestClass, _ tag: UInt64, of name: ObjectName, at node: NodeID) {
        guard let index = self.peers.watch.index(of: node),
            self.peers.watch.peers[index].onSent(kind, tag, at: self.now.instant),
            self.now.instant >= self.peers.watch.peers[index].nextProbeAt
        else { return }
        self.peers.watch.peers[index].probeName = name.copied
    }

    /// Updates the measurements of the sender of `message`, and records any report that it makes about this node.
    mutating func watch(_ message: borrowing PeerMessage, from node: NodeID) {
        guard let index = self.peers.watch.index(of: node) else { return }
        let now = self.now.instant
        self.peers.watch.peers[index].heardAt = now
        switch message {
        case .replicate, .forward, .fetchDigests: self.peers.watch.peers[index].askedAt = now
        case .fetch(let tag, _, _):
            self.peers.watch.peers[index].askedAt = now
            guard let report = ProbeTag.report(in: tag) else { break }
            self.peers.watch.peers[index].report = report
            self.peers.watch.peers[index].reportedAt = now
        case .fetched(let tag, _, _): self.stopTimer(.read, tag, of: index, isServed: true)
        case .replicated(let tag, let outcome): self.stopTimer(.write, tag, of: index, isServed: outcome == .durable)
        case .behind(let tag, _): self.stopTimer(.write, tag, of: index, isServed: false)
        default: break
        }
    }

    /// Stops timing a request that `node` has answered, if it was being timed.
    mutating func stopTimer(_ kind: RequestClass, _ tag: UInt64, at node: NodeID, isServed: Bool = true) {
        if let index = self.peers.watch.index(of: node) { self.stopTimer(kind, tag, of: index, isServed: isServed) }
    }

    private mutating func stopTimer(_ kind: RequestClass, _ tag: UInt64, of index: Int, isServed: Bool) {
        if isServed {
            self.peers.watch.peers[index].timers[kind.rawValue].onServed(tag, at: self.now.instant)
        } else {
            self.peers.watch.peers[index].timers[kind.rawValue].onRefused(tag)
        }
    }

    /// Updates which peers are slow, and probes those that receive no reads because they are slow.
    mutating func reviewPeers(elapsed: TimeSpan) {
        let now = self.now.instant
        self.counters.slowPeersFound += UInt64(self.peers.watch.review(elapsed: elapsed, at: now))
        for index in self.peers.watch.peers.indices where self.peers.watch.peers[index].isActive {
            guard self.peers.watch.peers[index].debt > 0 else { continue }
            let peer = self.peers.watch.peers[index]
            // Also probe a peer with a late read. The probe's answer shows whether that read was merely lost.
            let isReadLate = peer.timers[RequestClass.read.rawValue].delay(at: now) > PeerWatch.lateLeast
            guard peer.isSlow || isReadLate, now >= peer.nextProbeAt, let name = peer.probeName,
                self.isReachable(peer.node)
            else { continue }
            let tag = self.nextProbeTag(report: peer.findings(at: now))
            self.peers.watch.peers[index].nextProbeAt = now.advanced(by: Self.probeInterval)
            self.time(.read, tag, of: name, at: peer.node)
            self.send(peer.node, .fetch(tag: tag, name: name, whole: false))
        }
    }

    /// Sends a committed record to a slow owner to measure its write latency, unless a write to it is already being
    /// timed. Transactions avoid a slow owner, so without this probe it would seem to have recovered.
    mutating func probe(_ node: NodeID, with record: ByteBuffer, of name: ObjectName) {
        guard self.peers.watch.slowCount > 0, let index = self.peers.watch.index(of: node),
            self.peers.watch.peers[index].isSlow, record.readableBytes <= Self.timedBytesMax,
            !self.peers.watch.peers[index].timers[RequestClass.write.rawValue].isWaiting, self.isReachable(node)
        else { return }
        let tag = self.nextProbeTag(report: [])
        self.time(.write, tag, of: name, at: node)
        self.send(node, .replicate(tag: tag, name: name, record: record))
    }

    private mutating func nextProbeTag(report: SlownessReport) -> UInt64 {
        self.peers.probeCount &+= 1
        return ProbeTag.make(sequence: self.peers.probeCount, report: report)
    }

    // MARK: - Choosing

    /// The peers that this node asks last, sorted.
    public var slowPeers: [NodeID] { self.peers.watch.peers.map(\.node).filter { self.isAvoided($0) } }

    var avoidsAnyPeer: Bool { self.peers.watch.slowCount > 0 || !self.peers.degraded.isEmpty }

    /// Whether a peer is slow by this node's measurement, or by its own report.
    func isAvoided(_ node: NodeID) -> Bool { self.avoidsAnyPeer && self.slowness(of: node) > 0 }

    /// How slow a peer is. It is zero for a peer that is not avoided, and higher for slower peers.
    private func slowness(of node: NodeID) -> Int64 {
        if self.peers.degraded.contains(node) { return RequestTimer.debtMax + 1 }
        guard let index = self.peers.watch.index(of: node), self.peers.watch.peers[index].isSlow else { return 0 }
        return self.peers.watch.peers[index].debt
    }

    /// Returns `nodes` with the slow ones moved to the end, the slowest last. The others keep their order.
    func slowestLast(_ nodes: [NodeID]) -> [NodeID] {
        guard self.avoidsAnyPeer else { return nodes }
        let slow = nodes.filter { self.isAvoided($0) }.sorted {
            (self.slowness(of: $0), $0) < (self.slowness(of: $1), $1)
        }
        return nodes.filter { !slow.contains($0) } + slow
    }

    /// Returns the subset of `places` to skip: slow replicas, slowest first, as long as `suffices` holds for the rest.
    func avoidedPlaces(among places: SlotSet, of replicas: ReplicaSet, suffices: (SlotSet) -> Bool) -> SlotSet {
        var avoided = SlotSet()
        guard self.avoidsAnyPeer else { return avoided }
        for node in self.slowestLast(places.map { replicas.node(at: $0) }).reversed() where self.isAvoided(node) {
            guard let place = replicas.place(of: node) else { continue }
            avoided.insert(place)
            if !suffices(places.subtracting(avoided)) { avoided.remove(place) }
        }
        return avoided
    }

    /// Whether a peer has finished no write for `span`, although another peer has just finished one.
    func hasStoppedWriting(_ node: NodeID, for span: TimeSpan) -> Bool {
        let now = self.now.instant
        func hasWritten(_ peer: WatchedPeer, within span: TimeSpan) -> Bool {
            peer.timers[RequestClass.write.rawValue].answeredAt.map { now.since($0) < span } ?? false
        }
        let peers = self.peers.watch.peers
        return !peers.contains { $0.node == node && hasWritten($0, within: span) }
            && peers.contains { hasWritten($0, within: Self.probeInterval) }
    }
}
