import GyreBase
import GyreMembership
import GyreMessages
import NIOCore

/// The state of the other members' stores, on which a node bases the decision to give up its own.
struct OtherCopies {
    /// The cluster's N; nil if no member that knows this node has answered.
    private(set) var replicas: Int?
    private(set) var intact = 0
    /// The names of the members that do not answer.
    private(set) var silent: [String] = []
    /// The names of the members whose stores are damaged.
    private(set) var damaged: [String] = []
    /// The names of the members whose whole stores are unusable, outdated or being rebuilt.
    private(set) var lost: [String] = []

    /// `refusing` are the addresses of the nodes that wait with an unusable or outdated store.
    init(besides me: NodeID, reports: [StatusReport], refusing: [PeerAddress]) {
        guard let first = reports.first(where: { $0.members.contains { $0.record.node == me } }) else { return }
        self.replicas = Int(first.replicas)
        let records = first.members.map(\.record).filter { $0.state != .removed }
        // A node that has replaced another answers for it, even before all members know of it.
        let replaced = records.compactMap(\.replaces)
        for record in records where record.node != me && record.state.ownsRanges && !replaced.contains(record.node) {
            let report = reports.first { $0.me == record.node }
            func has(_ names: String...) -> Bool {
                report?.counters.contains { names.contains($0.name) && $0.value > 0 } ?? false
            }
            let isRebuilding = record.replaces.map { old in records.contains { $0.node == old } } ?? false
            if refusing.contains(record.address) || isRebuilding || has(StatusReport.storeOutdated) {
                self.lost.append(record.name)
            } else if report == nil || has(StatusReport.figuresMissing) {
                self.silent.append(record.name)
            } else if has(
                StatusReport.storeDamaged, StatusReport.gapLeaves, StatusReport.corruptKeys, StatusReport.storeVerifying
            ) {
                self.damaged.append(record.name)
            } else {
                self.intact += 1
            }
        }
    }

    /// Asks the nodes at `addresses`, and then the other members that they know.
    static func ask(
        _ question: StatusQuestion, at addresses: [PeerAddress], besides me: NodeID, at own: PeerAddress,
        on loop: any EventLoop
    ) async -> OtherCopies {
        let first = Array(Set(addresses).subtracting([own])).sorted()
        var (reports, refusing) = await question.survey(first, on: loop)
        let members = reports.flatMap(\.members).map(\.record).filter { record in
            record.node != me && record.state != .removed && !reports.contains { $0.me == record.node }
        }
        let rest = await question.survey(
            Array(Set(members.map(\.address)).subtracting(first + [own])).sorted(), on: loop)
        reports += rest.reports
        refusing += rest.refusing
        return OtherCopies(besides: me, reports: reports, refusing: refusing)
    }

    /// Why a damaged store must not be given up now; nil if all other copies are intact.
    var obstacleToRebuild: String? {
        guard let replicas = self.replicas else { return "no other node answers" }
        if replicas == 1 { return "the cluster keeps only 1 replica" }
        let troubled = (self.lost + self.damaged).sorted()
        if !troubled.isEmpty { return "the data on \(troubled.joined(separator: ", ")) is incomplete too" }
        if !self.silent.isEmpty { return "there is no answer from \(self.silent.sorted().joined(separator: ", "))" }
        return self.intact == 0 ? "the cluster has no other node" : nil
    }

    /// Whether an outdated store may be the best copy of some partition, because of the members that do not answer.
    var mayLackCopies: Bool {
        self.replicas.map { self.intact + self.damaged.count == 0 || self.silent.count >= $0 - 1 } ?? true
    }
}
