import GyreBase
package import GyreClient
import GyreMembership
import GyreMessages

extension SpaceEstimate {
    /// One sentence about the disks that are too small for the change; nil if it fits.
    package var warning: String? {
        let disks = self.tooSmall
        guard !disks.isEmpty else { return nil }
        let list = disks.map { "\($0.name) lacks about \(byteText($0.bytesLacking))" }.joined(separator: ", ")
        return "the change needs more disk space than is free above the reserve (\(list)), so it would pause before it "
            + "is complete"
    }
}

/// The nodes that have paused their fetches for lack of disk space.
struct PausedFetches {
    /// One sentence for each node, with the remedies that apply to this change.
    let problems: [String]

    init(_ status: ClusterStatus, _ ring: RingReport) {
        let members = status.members.sorted { ($0.name, $0.node) < ($1.name, $1.node) }
        let owners = status.reports.flatMap(\.members).filter { $0.ownedSlots > 0 }.map(\.record)
        self.problems = members.compactMap { record in
            guard let bytes = status.report(of: record.node)?.transfers.bytesLacking else {
                return nil
            }
            var remedies = ["enlarge its disk"]
            if ring.isCancelable {
                let isJoining = record.state == .joining
                let isRequested = isJoining || ring.isChangingReplicas || owners.contains { $0.state == .leaving }
                if !isJoining, !ring.isChangingReplicas { remedies.append("add a node") }
                if isRequested { remedies.append("run 'gyre cancel'") }
            }
            return "\(record.name) has paused the ring change, because it lacks about \(byteText(bytes)) of disk space "
                + "for the remaining partitions: \(remedies.joined(separator: ", or "))"
        }
    }
}
