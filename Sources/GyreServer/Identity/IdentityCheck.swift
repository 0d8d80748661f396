import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import NIOCore

/// What a node that comes back asks the cluster before it serves: whether it may still be who its disk says it is.
///
/// It asks those it knows as any client would. When nobody answers it starts: a cluster that was down as a whole has to come up.
struct IdentityCheck {
    /// The most nodes asked, all at once. Many, because those that are down cannot answer, and one answer is enough.
    private static let askedMax = 64
    /// How often others are asked, every half second, whether they still hold a node for alive whose disk is behind.
    private static let looksMax = 30

    /// The identity on the disk.
    let node: NodeID
    /// What people call it.
    let name: String
    /// The cluster it belongs to.
    let cluster: String
    /// The ID of that cluster, if the data directory records one.
    let clusterID: ClusterID?
    /// Where it is going to be.
    let address: PeerAddress
    /// How far its disk has come.
    let leased: UInt64
    /// The data directory.
    let directory: String
    /// When its disk says that it last took part; nil when it says nothing.
    let presence: Presence?
    /// How long it may have been away from a cluster that went on; nil for any time.
    let awayMax: TimeSpan?
    /// The certificate of this node; nil where nothing is encrypted.
    let tls: ServerTLS?
    /// N and Q of this start, where the directory has data but no note of them, and is about to take these for good.
    let firstNumbers: RingNumbers?

    /// Whether the node may have been away for too long, so that somebody has to be asked.
    func isInDoubt(at now: WallTime) -> Bool {
        guard let presence = self.presence, let most = self.awayMax else { return false }
        return presence.absence(from: presence.last, at: now) > most
    }

    /// What those say who were asked.
    enum Answer {
        /// Nobody of its cluster answered.
        case none
        /// The node may go on as who it was.
        case isKnown
        /// They remember more of its disk than it holds, and nobody else runs under its identity: the disk was put back from a copy.
        case diskIsBehind
    }

    /// Refuses, with what can be done, a node that was removed, that is running already, or that was away for too long.
    func run(
        asking addresses: [PeerAddress], at now: WallTime, on loop: any EventLoop
    ) async throws(ServerError) -> Answer {
        var isAnswered = false
        var isBehind = false
        let asked = Array(addresses.filter { $0 != self.address }.prefix(Self.askedMax))
        var elsewhere: [PeerAddress] = []
        let reports = await self.ask(asked, on: loop)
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
        // It has moved, unless somebody is at the old place under this very identity.
        for (address, report) in await self.ask(Array(Set(elsewhere)).sorted(), on: loop) where report.me == self.node {
            throw self.twin(at: address)
        }
        guard isBehind else { return isAnswered ? .isKnown : .none }
        try await self.checkIsAlone(asking: asked, on: loop)
        return .diskIsBehind
    }

    /// Refuses numbers that none of those has who answer: the node could neither take part with them, nor be started with others.
    private func checkNumbers(_ reports: [StatusReport]) throws(ServerError) {
        let theirs = reports.filter { $0.cluster == self.cluster }
            .map { RingNumbers(replicas: UInt64($0.replicas), partitions: UInt64($0.partitionCount)) }
        guard let mine = self.firstNumbers, let other = theirs.first, !theirs.contains(mine) else { return }
        throw .refused(
            "cluster '\(self.cluster)' runs with \(other.flags), but this node was started with \(mine.flags); "
                + "start it with \(other.flags)"
        )
    }

    /// Refuses a copy of a node that runs, before it takes that node's place. Others may need a while to see that one is dead.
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

    /// Refuses a node that started while nobody answered and was away for too long, as those say that it has met since. False if
    /// still nobody answered.
    func runLate(
        asking addresses: [PeerAddress], at now: WallTime, on loop: any EventLoop
    ) async throws(ServerError) -> Bool {
        let reports = await self.ask(Array(addresses.prefix(Self.askedMax)), on: loop).map(\.1)
            .filter { $0.me != self.node && $0.cluster == self.cluster }
        for report in reports { try self.checkAbsence(report, at: now) }
        return !reports.isEmpty
    }

    private func checkAbsence(_ report: StatusReport, at now: WallTime) throws(ServerError) {
        guard let presence = self.presence, let most = self.awayMax, let since = Presence.since(in: report) else {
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

    /// A length of time in the largest unit of which there are two.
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

    private func ask(_ addresses: [PeerAddress], on loop: any EventLoop) async -> [(PeerAddress, StatusReport)] {
        await StatusQuestion(cluster: self.cluster, clusterID: self.clusterID, tls: self.tls).ask(addresses, on: loop)
    }
}
