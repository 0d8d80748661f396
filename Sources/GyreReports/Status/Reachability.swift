import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages

/// Determines which nodes reach each other, and what that implies for members that sent no report.
///
/// Each side of a network partition considers the other side dead, so gossip alone does not prove that a node is down.
struct Reachability {
    /// The conclusion about one member.
    enum Verdict {
        /// The member responds, or at least one responding node does not consider it dead.
        case present
        /// No node has a connection to the member, but a process responds at its address.
        case refusing
        /// The member is silent, and the responding nodes may be just one side of a network partition.
        case cutOff
        /// Nothing listens at the member's address. However, so many members are missing that a firewall may be
        /// rejecting the connections.
        case stopped
        /// The member is down, and may be removed if it does not come back.
        case down
    }

    /// For each node that responded, the members and seeds that it cannot reach.
    private(set) var faults: [NodeID: [LinkFault]] = [:]
    private var verdicts: [NodeID: Verdict] = [:]

    init(_ status: ClusterStatus, links: [NodeID: [LinkFault]]) {
        let members = status.members.filter { $0.state != .removed }
        let known = Set(members.map(\.node.rawValue))
        var reached = Set(status.reports.map(\.me))
        for report in status.reports where known.contains(report.me.rawValue) {
            var faults = (links[report.me] ?? []).filter { $0.node.map(known.contains) ?? true }
            let failed = Set(faults.compactMap(\.node))
            for record in report.members.map(\.record)
            where record.node != report.me && known.contains(record.node.rawValue) {
                if record.liveness == .alive { reached.insert(record.node) }
                guard record.liveness == .dead, !failed.contains(record.node.rawValue) else { continue }
                faults.append(LinkFault(node: record.node.rawValue, address: "\(record.address)", kind: .silent))
            }
            self.faults[report.me] = faults
        }
        self.judge(members, lost: members.filter { $0.liveness == .dead && !reached.contains($0.node) }, status)
    }

    private mutating func judge(_ members: [MemberRecord], lost: [MemberRecord], _ status: ClusterStatus) {
        let faults = Dictionary(grouping: self.faults.values.joined(), by: \.node)
        let lostNodes = Set(lost.map(\.node))
        let present = members.filter { !lostNodes.contains($0.node) }
        var missing: [MemberRecord] = []
        for record in lost {
            let refuses =
                status.silences[record.node]?.isRefusal == true
                || faults[record.node.rawValue, default: []].contains(where: \.isRefusal)
            if refuses, !present.contains(where: { $0.address == record.address }) {
                self.verdicts[record.node] = .refusing
            } else if present.contains(where: { $0.name == record.name }) {
                // A node with the same name has been started in its place with a new disk.
                self.verdicts[record.node] = .down
            } else {
                missing.append(record)
            }
        }
        let zones = Set(present.map(\.zone))
        let isMinority = present.count <= missing.count + self.verdicts.values.count { $0 == .refusing }
        for record in missing {
            let isAbsent = faults[record.node.rawValue, default: []].contains { $0.kind == .absent }
            let isOneSided = isMinority || !record.zone.isEmpty && !zones.contains(record.zone)
            self.verdicts[record.node] =
                !isOneSided ? .down : !isAbsent ? .cutOff : missing.count > 1 ? .stopped : .down
        }
    }

    func verdict(_ node: NodeID) -> Verdict { self.verdicts[node] ?? .present }
}
