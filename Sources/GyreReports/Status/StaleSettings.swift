import GyreClient
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Names the nodes that were started with an N that differs from the cluster's, or with an R or W above N. Nil if
    /// there are none. Such settings are harmless.
    package var staleSettings: String? {
        let reports = self.rows.compactMap(\.report)
        // Nodes disagree about N during a ring change, and until a new node has learned the ring.
        guard let first = reports.first, !ClusterStatus(reports: reports).isRingChanging,
            reports.allSatisfy({ $0.replicas == first.replicas })
        else { return nil }
        let replicas = Int(first.replicas)
        var stale: [(flags: String, names: [String])] = []
        for row in self.rows {
            guard let report = row.report else { continue }
            let flags = [
                report.quorums.replicasSetting.flatMap { $0 == replicas ? nil : "--replicas \($0)" },
                report.quorums.readsSetting.flatMap { $0 <= replicas ? nil : "--reads \($0)" },
                report.quorums.writesSetting.flatMap { $0 <= replicas ? nil : "--writes \($0)" },
            ].compactMap { $0 }.joined(separator: " ")
            if let index = stale.firstIndex(where: { $0.flags == flags }) {
                stale[index].names.append(row.record.name)
            } else if !flags.isEmpty {
                stale.append((flags, [row.record.name]))
            }
        }
        guard !stale.isEmpty else { return nil }
        let verb = stale.count == 1 ? "no longer applies" : "no longer apply"
        let list = stale.map { "\($0.flags) on \($0.names.joined(separator: ", "))" }.joined(separator: " and ")
        return
            "N is \(replicas), so \(list) \(verb): remove "
            + "\(stale.count == 1 ? "it" : "them") from the configuration"
    }
}
