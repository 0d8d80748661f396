import GyreBase
import GyreMembership
import GyreRing
import GyreStorage

/// How a node judges and reports its own health, and reacts to that of its peers
/// (docs/internals/membership.md#slow-nodes).
extension Node {
    /// How long a peer's last request or report remains relevant.
    private static let reportMemory = TimeSpan.seconds(2)

    /// The node's own health.
    public var health: NodeHealth { self.monitor.health }

    /// Whether the node refuses all work that needs its disk.
    var isStalled: Bool { self.monitor.health.shedsClients && self.monitor.health.fault == .stalledDisk }

    /// Reviews the health of this node and its peers. Called on every tick.
    mutating func continueHealth() {
        let now = self.now.instant
        let elapsed = self.monitor.noteTick(at: now)
        self.reviewPeers(elapsed: elapsed)
        guard now >= self.monitor.reviewAt, !self.draining else { return }
        self.monitor.reviewAt = now.advanced(by: HealthMonitor.reviewInterval)
        self.checkDisk()
        self.noteHeardPeers()
        let before = self.health
        let report = self.reportOfMostPeers()
        self.monitor.review(report: report, at: now)
        guard self.health != before else { return }
        let fault = self.health.fault
        self.withMembership { membership, _, out in membership.report(fault, into: &out) }
        self.event(.health(self.health))
    }

    /// Checks for a stalled disk with a request that waits for nothing else. Other pending work does not prove a stall,
    /// because it may be waiting for a lock.
    private mutating func checkDisk() {
        if self.diskWork.count == 0, self.puts.count == 0 { self.monitor.diskMovedAt = self.now.instant }
        guard self.monitor.needsDiskCheck(at: self.now.instant) else { return }
        self.monitor.isCheckingDisk = true
        let tag = self.diskTag(.check)
        self.store(.endings(tag, .tombstones(from: Token(rawValue: .max), after: nil, countMax: 1)))
    }

    mutating func onDiskChecked() {
        self.monitor.isCheckingDisk = false
        self.monitor.diskMovedAt = self.now.instant
    }

    /// Advances `heardEnoughAt` to the latest time since which R − 1 peers have each sent a message.
    private mutating func noteHeardPeers() {
        let needed = min(self.quorum.reads, self.ring.members.count) - 1
        guard needed > 0, !self.isNoMember else {
            self.monitor.heardEnoughAt = self.now.instant
            return
        }
        let times = self.peers.watch.peers.compactMap(\.heardAt).filter { $0 > self.monitor.heardEnoughAt }
        guard times.count >= needed else { return }
        self.monitor.heardEnoughAt = times.sorted()[times.count - needed]
    }

    /// Returns the slowness that peers report about this node. It is empty unless at least two peers, and a majority of
    /// those that recently sent requests, report slowness.
    private func reportOfMostPeers() -> SlownessReport {
        let now = self.now.instant
        var askers = 0
        var reporters = 0
        var readReporters = 0
        for peer in self.peers.watch.peers where peer.askedAt.map({ now.since($0) < Self.reportMemory }) ?? false {
            askers += 1
            guard !peer.report.isEmpty, now.since(peer.reportedAt) < Self.reportMemory else { continue }
            reporters += 1
            if peer.report.contains(.reads) { readReporters += 1 }
        }
        guard reporters >= 2, reporters * 2 > askers else { return [] }
        return readReporters * 2 > reporters ? .reads : .writes
    }

    /// Updates the peers' health from their member records. Returns the peers whose disks have newly stalled.
    mutating func readMemberHealth() -> [NodeID] {
        let members = self.membership.members.filter { $0.state != .removed }
        let degraded = members.filter { $0.healthFault != nil && $0.healthFault != .isolated }
        let impaired = members.count { $0.liveness == .dead } + degraded.count { $0.liveness != .dead }
        self.monitor.isClusterImpaired = impaired * 2 >= members.count
        let peers = self.monitor.isClusterImpaired ? [] : degraded.filter { $0.node != self.me && $0.liveness != .dead }
        let before = self.peers.stalled
        self.peers.degraded = peers.map(\.node)
        self.peers.stalled = peers.filter { $0.healthFault == .stalledDisk }.map(\.node)
        return self.peers.stalled.filter { !before.contains($0) }
    }
}
