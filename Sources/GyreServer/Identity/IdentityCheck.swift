import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import NIOCore

/// Asks the cluster, before a restarted node serves, whether the node may keep the identity on its disk.
///
/// It queries the known nodes as an ordinary client. If none responds, the node starts anyway, so that a cluster can
/// recover from a complete outage.
struct IdentityCheck {
    /// The maximum number of nodes that are queried, all concurrently. It is high so that at least one node responds
    /// even if many are down.
    private static let askedMax = 64
    /// How many times a node with a stale disk asks, at intervals of 500 ms, whether others still consider its identity
    /// alive.
    private static let looksMax = 30

    /// The identity on the disk.
    let node: NodeID
    /// The node's name.
    let name: String
    /// The name of the node's cluster.
    let cluster: String
    /// The ID of that cluster, if the data directory records one.
    let clusterID: ClusterID?
    /// The address that the node will advertise.
    let address: PeerAddress
    /// The upper bound of the dot sequence numbers that this disk has reserved. An old copy of the disk has a lower
    /// one.
    let leased: UInt64
    /// The data directory.
    let directory: String
    /// When the node last took part in the cluster, if the disk records that.
    let presence: Presence?
    /// The longest allowed absence from a running cluster, or nil for no limit.
    let awayMax: TimeSpan?
    /// This node's certificate, or nil if TLS is off.
    let tls: ServerTLS?
    /// The N and Q with which the node was started. Set only if the directory has data but no recorded N and Q, so that
    /// it is about to adopt these permanently.
    let firstNumbers: RingNumbers?

    /// Whether the node may have been away for too long, so that another node must confirm its return.
    func isInDoubt(at now: WallTime) -> Bool {
        guard let presence = self.presence, let most = self.awayMax else { return false }
        return presence.absence(from: presence.last, at: now) > most
    }

    /// The result of the check.
    enum Answer {
        /// No node of the cluster responded.
        case none
        /// The node may keep its identity.
        case isKnown
        /// The disk was restored from a copy: other nodes remember a later state of it, and no other process uses this
        /// identity.
        case diskIsBehind
    }

    /// Runs the check. Throws an error with a remedy if the node was removed, is already running, was away for too
    /// long, or would join an older cluster.
    func run(
        asking addresses: [PeerAddress], at now: WallTime, on loop: any EventLoop
    ) async throws(ServerError) -> Answer {
        var isAnswered = false
        var isBehind = false
        let asked = Array(addresses.filter { $0 != self.address }.prefix(Self.askedMax))
        var elsewhere: [PeerAddress] = []
        let answers = await self.question.ask(asked, on: loop)
        try Migration.refuseOlderCluster(answers)
        let reports = answers.reports
        for (address, report) in reports {
            if report.me == self.node { throw self.twin(at: address) }
            guard report.cluster == self.cluster,
                let record = report.members.first(where: { $0.record.node == self.node })?.record
            else { continue }
            isAnswered = true
            if record.state == .removed { throw self.removed }
            try self.checkAbsence(report, at: now)
            if let leased = record.leased, leased > self.leased { isBehind = true }
            if record.address != self.address, !asked.contains(record.address) { elsewhere.append(record.address) }
        }
        try self.checkNumbers(reports.map(\.1))
        // The node's address has changed, unless a process with the same identity still runs at the old address.
        for (address, report) in await self.ask(Array(Set(elsewhere)).sorted(), on: loop) where report.me == self.node {
            throw self.twin(at: address)
        }
        guard isBehind else { return isAnswered ? .isKnown : .none }
        try await self.checkIsAlone(asking: asked, on: loop)
        return .diskIsBehind
    }

    /// Throws if no responding node uses the N and Q in `firstNumbers`. If wrong numbers were recorded, the node could
    /// neither join the cluster nor be restarted with the right ones.
    private func checkNumbers(_ reports: [NodeStatus]) throws(ServerError) {
        let theirs = reports.filter { $0.cluster == self.cluster }
            .map { RingNumbers(replicas: UInt64($0.replicas), partitions: UInt64($0.partitionCount)) }
        guard let mine = self.firstNumbers, let other = theirs.first, !theirs.contains(mine) else { return }
        throw .refused(
            "cluster '\(self.cluster)' runs with \(other.flags), but this node was started with \(mine.flags); "
                + "start it with \(other.flags)"
        )
    }

    /// Throws if another running process has this node's identity. It asks repeatedly, because other nodes report a
    /// stopped process as alive until they detect its failure.
    private func checkIsAlone(asking addresses: [PeerAddress], on loop: any EventLoop) async throws(ServerError) {
        for (address, report) in await self.ask([self.address], on: loop) where report.me == self.node {
            throw self.twin(at: address)
        }
        var living: PeerAddress?
        for _ in 0..<Self.looksMax {
            living = await self.ask(addresses, on: loop).lazy
                .compactMap { $0.1.members.first { $0.record.node == self.node }?.record }
                .first { $0.liveness != .dead && $0.address != self.address }?.address
            if living == nil { return }
            try? await Task.sleep(for: .milliseconds(500))
        }
        if let living { throw self.twin(at: living) }
    }

    /// Repeats the absence check for a node that started while no other node responded. Throws if it was away for too
    /// long. Returns false if there is still no response.
    func runLate(
        asking addresses: [PeerAddress], at now: WallTime, on loop: any EventLoop
    ) async throws(ServerError) -> Bool {
        let reports = await self.ask(Array(addresses.prefix(Self.askedMax)), on: loop).map(\.1)
            .filter { $0.me != self.node && $0.cluster == self.cluster }
        for report in reports { try self.checkAbsence(report, at: now) }
        return !reports.isEmpty
    }

    private func checkAbsence(_ report: NodeStatus, at now: WallTime) throws(ServerError) {
        guard let presence = self.presence, let most = self.awayMax, let since = report.process.presentSince else {
            return
        }
        let absence = presence.absence(from: since, at: now)
        if absence > most { throw self.tooLate(absence, most) }
    }

    private func tooLate(_ absence: TimeSpan, _ most: TimeSpan) -> ServerError {
        .refused(
            """
            node \(self.name) was offline for \(Self.text(absence)) while cluster '\(self.cluster)' kept running, \
            which exceeds the limit of \(Self.text(most)) (--away-max). Move \(self.directory)/store away and \
            restart the node. It then gets a new identity, keeps its position in the ring and is rebuilt from the \
            other nodes. If this disk may hold the only copy of some data, start the node with --away-max off \
            instead. To remove the node from the cluster, run: gyre remove \(self.name)
            """)
    }

    /// Formats a duration in the largest unit in which it is at least 2.
    private static func text(_ time: TimeSpan) -> String {
        let milliseconds = time.wholeMilliseconds
        for (unit, size) in [("d", Int64(86_400_000)), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)]
        where milliseconds >= 2 * size { return "\(milliseconds / size)\(unit)" }
        return "\(milliseconds)ms"
    }

    private func twin(at address: PeerAddress) -> ServerError {
        .refused(
            "node \(self.name) is already running at \(address) with the identity in \(self.directory); "
                + "stop one of the two processes, and give each node its own --data directory instead of a copy"
        )
    }

    private var removed: ServerError {
        .refused(
            "node \(self.name) was removed from cluster '\(self.cluster)' and cannot rejoin with its old identity. "
                + "Start it with an empty --data directory. To have it replace a dead node, also pass --hold, "
                + "then run: gyre replace OLD --with \(self.name)"
        )
    }

    private func ask(_ addresses: [PeerAddress], on loop: any EventLoop) async -> [(PeerAddress, NodeStatus)] {
        await self.question.ask(addresses, on: loop).reports
    }

    private var question: StatusSurvey {
        StatusSurvey(cluster: self.cluster, clusterID: self.clusterID, tls: self.tls)
    }
}
