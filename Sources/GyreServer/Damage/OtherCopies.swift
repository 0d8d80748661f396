import GyreBase
import GyreMembership
import GyreMessages
import NIOCore

/// Why a damaged store is not rebuilt from the other nodes.
struct RebuildObstacle {
    var text: String
    /// Whether no other node, running or not, can have all the data. Only then is an operator advised to accept a loss.
    let mayBeLastCopy: Bool

    init(_ text: String, mayBeLastCopy: Bool = false) {
        self.text = text
        self.mayBeLastCopy = mayBeLastCopy
    }
}

/// The state of the other members' stores, on which a node bases the decision to give up its own.
struct OtherCopies {
    /// The cluster's N; nil if no member that knows this node has answered.
    private(set) var replicas: Int?
    /// The names of the members whose stores are intact.
    private(set) var intact: [String] = []
    /// The names of the members that do not answer.
    private(set) var silent: [String] = []
    /// The names of the members whose stores are damaged.
    private(set) var damaged: [String] = []
    /// The names of the members whose whole stores are unusable, outdated or being rebuilt.
    private(set) var lost: [String] = []

    /// Whether an address that was asked has neither answered nor refused because of its own store.
    private var hasSilentAddress = false

    /// `refusing` are the addresses of the nodes that wait with an unusable or outdated store.
    init(besides me: NodeID, reports: [NodeStatus], refusing: [PeerAddress]) {
        guard let first = reports.first(where: { $0.members.contains { $0.record.node == me } }) else { return }
        self.replicas = Int(first.replicas)
        let records = first.members.map(\.record).filter { $0.state != .removed }
        // A node that has replaced another answers for it, even before all members know of it.
        let replaced = records.compactMap(\.replaces)
        for record in records where record.node != me && record.state.ownsRanges && !replaced.contains(record.node) {
            let report = reports.first { $0.me == record.node }
            let isRebuilding = record.replaces.map { old in records.contains { $0.node == old } } ?? false
            if refusing.contains(record.address) || isRebuilding || report?.damage.isOutdated == true {
                self.lost.append(record.name)
            } else if report?.disk.hasFigures != true {
                self.silent.append(record.name)
            } else if report?.damage.shortfall.isDisjoint(with: .damage) == false {
                self.damaged.append(record.name)
            } else {
                self.intact.append(record.name)
            }
        }
    }

    /// Asks the nodes at `addresses`, and then the other members that they know.
    static func ask(
        _ question: StatusSurvey, at addresses: [PeerAddress], besides me: NodeID, at own: PeerAddress,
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
        var copies = OtherCopies(besides: me, reports: reports, refusing: refusing)
        copies.hasSilentAddress = first.contains { !refusing.contains($0) }
        return copies
    }

    /// Why a damaged store must not be given up now; nil if all other copies are intact.
    var obstacleToRebuild: RebuildObstacle? {
        guard let replicas = self.replicas else {
            return self.hasSilentAddress
                ? RebuildObstacle("no other node answers")
                : RebuildObstacle("no other node has a usable store", mayBeLastCopy: true)
        }
        if replicas == 1 { return RebuildObstacle("the cluster keeps only 1 replica", mayBeLastCopy: true) }
        if !self.silent.isEmpty {
            return RebuildObstacle("there is no answer from \(self.silent.sorted().joined(separator: ", "))")
        }
        let troubled = (self.lost + self.damaged).sorted()
        if !troubled.isEmpty {
            var text = "the data on \(troubled.joined(separator: ", ")) is incomplete too"
            if !self.intact.isEmpty {
                text +=
                    ". The intact copies on \(self.intact.sorted().joined(separator: ", ")) will be used, but they lack "
                    + "any write that only the damaged nodes have acknowledged"
            }
            return RebuildObstacle(text, mayBeLastCopy: true)
        }
        return self.intact.isEmpty ? RebuildObstacle("the cluster has no other node", mayBeLastCopy: true) : nil
    }

    /// Whether an outdated store may be the best copy of some partition, because of the members that do not answer.
    var mayLackCopies: Bool {
        self.replicas.map { self.intact.isEmpty && self.damaged.isEmpty || self.silent.count >= $0 - 1 } ?? true
    }
}
