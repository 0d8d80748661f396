import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages

/// Reports which nodes cannot reach which others, and why. Members that are down are reported separately.
struct LinkProblems {
    /// The maximum number of names in a list. Further names are only counted.
    private static let namesMax = 8

    private let rows: [StatusSummary.Row]

    init(_ rows: [StatusSummary.Row]) { self.rows = rows.filter { $0.state != "removed" } }

    /// One sentence for each problem. Problems with seeds come first, then problems with members in the order of
    /// `rows`.
    var texts: [String] { self.rows.flatMap(self.seeds) + self.members + self.rows.compactMap(self.foreignNode) }

    /// Reports problems with the node's seeds. A seed that is down is reported only if the node is waiting for it.
    private func seeds(of row: StatusSummary.Row) -> [String] {
        let name = row.record.name
        return row.faults.filter { $0.node == nil }.compactMap { fault in
            if fault.isRefusal, fault.foreignNode != nil {
                return "\(name) ignores its seed \(fault.address) (\(fault.reason)): correct --seed. "
                    + "If \(name) should join that seed's cluster, back up its data and restart it "
                    + "with an empty data directory"
            }
            if fault.isRefusal {
                let advice = fault.kind == .certificate ? Self.certificateAdvice : "correct the settings of \(name)"
                return "\(name) is refused by its seed \(fault.address) (\(fault.reason)): "
                    + "\(advice), or check its --seed"
            }
            guard self.rows.count == 1, row.state == "joining", row.foundingWait == nil else { return nil }
            return "\(name) cannot reach its seed \(fault.address) (\(fault.reason)): start "
                + "the seed, or correct --seed"
        }
    }

    /// Returns a warning if a node outside the cluster answers at the address of the member in `row`.
    private func foreignNode(atAddressOf row: StatusSummary.Row) -> String? {
        let faults = self.rows.flatMap(\.faults).filter { $0.node == row.record.node.rawValue }
        guard let fault = faults.first(where: \.isAddressTaken) else { return nil }
        return "a different node responds at \(fault.address), the address of \(row.record.name) (\(fault.reason))"
    }

    private static let certificateAdvice = "compare the certificates and CA files with 'gyre certs show'"

    /// Nodes that fail to reach the same members for the same reason.
    private struct Group {
        let sources: [String]
        /// The reason for the refusal. It is nil if the members do not respond, so that such failures form one group
        /// although their error texts vary between systems.
        let refusal: String?
        let isCutOff: Bool
        var faults: [LinkFault]
        var targets: [String]
        /// Whether a target has a damaged store, which it repairs with a restart.
        var isDamaged = false
    }

    private var members: [String] {
        let faults = Dictionary(
            grouping: self.rows.flatMap { row in row.faults.map { (source: row.record.name, fault: $0) } },
            by: \.fault.node)
        let answering = self.rows.count { $0.report != nil }
        var groups: [Group] = []
        // A node that rebuilds its store has a new identity, and the old one is not yet considered dead.
        let replaced = self.rows.compactMap(\.record.replaces)
        for row in self.rows where row.state != "down" && (row.report != nil || !replaced.contains(row.record.node)) {
            let failed = faults[row.record.node.rawValue, default: []].filter { !$0.fault.isAddressTaken }
            // A node that has just stopped is not yet considered dead. Do not report it as a network problem.
            if row.report == nil, !row.isLost, failed.count(where: { !$0.fault.isRefusal }) == answering { continue }
            let seen = Dictionary(grouping: failed) { $0.fault.isRefusal ? $0.fault.reason : nil }
            for (refusal, alike) in seen.sorted(by: { $0.key ?? "" < $1.key ?? "" }) {
                let (sources, isCutOff) = (alike.map(\.source), row.verdict == .cutOff)
                let index =
                    groups.firstIndex { $0.sources == sources && $0.refusal == refusal && $0.isCutOff == isCutOff }
                    ?? groups.count
                if index == groups.count {
                    groups.append(
                        Group(sources: sources, refusal: refusal, isCutOff: isCutOff, faults: [], targets: []))
                }
                groups[index].faults += alike.map(\.fault)
                groups[index].targets.append(row.record.name)
                if !row.shortfall.isDisjoint(with: .damage) { groups[index].isDamaged = true }
            }
        }
        return groups.map(Self.text)
    }

    private static func text(_ group: Group) -> String {
        let reasons = Self.list(Set(group.faults.map(\.reason)).sorted())
        let fact = "\(Self.list(group.sources)) cannot reach \(Self.list(group.targets)) (\(reasons))"
        if group.isCutOff {
            let (they, them) = group.targets.count == 1 ? ("it", "it") : ("they", "them")
            return "\(fact): \(they) may be down, or still serving clients on the other side of a network "
                + "partition. Run 'gyre status' on the machine of \(group.targets[0]), or start \(them)"
        }
        return switch group.faults[0].kind {
        case .certificate: "\(fact): \(Self.certificateAdvice)"
        case .refused: fact
        case _ where group.isDamaged: "\(fact): if this outlasts the restart that repairs a store, check the network"
        case .silent, .absent: "\(fact): check the network between them"
        }
    }

    static func list(_ names: [String]) -> String {
        names.prefix(Self.namesMax).joined(separator: ", ")
            + (names.count > Self.namesMax ? " and \(names.count - Self.namesMax) more" : "")
    }
}

extension LinkFault {
    /// Whether a node outside the cluster answered in place of the member.
    fileprivate var isAddressTaken: Bool { self.foreignNode != nil && self.foreignNode != self.node }
}
