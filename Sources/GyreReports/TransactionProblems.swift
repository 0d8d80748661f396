import GyreBase
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Reports each transaction that remains undecided, and names the nodes that its decision is waiting for.
    static func openTransactions(_ rows: [Row]) -> [String] {
        var deciders: [String: Set<String>] = [:]
        var ages: [String: UInt64] = [:]
        let members = MemberProblems(rows, replicas: 0)
        let removable = Set(rows.filter(\.mayBeRemoved).map { members.argument(for: $0.record) })
        for counter in rows.compactMap(\.report).flatMap(\.counters)
        where counter.name.hasPrefix(StatusReport.transactionWaits) {
            let parts = counter.name.dropFirst(StatusReport.transactionWaits.count).split(separator: "_")
            guard parts.count == 2 else { continue }
            let (id, node) = (String(parts[0]), String(parts[1]))
            let row = rows.first { $0.record.node.description == node }
            deciders[id, default: []].insert(row.map { members.argument(for: $0.record) } ?? node)
            ages[id] = max(ages[id] ?? 0, counter.value)
        }
        return deciders.keys.sorted().map { id -> String in
            let names = deciders[id, default: []].sorted()
            let seconds = ages[id, default: 0] / 1_000
            let fact =
                "transaction \(id) has been open for \(seconds)s and is waiting for "
                + "\(names.joined(separator: ", "))"
            let (them, name) = names.count == 1 ? ("it", names[0]) : ("them", "NAME")
            guard removable.isSuperset(of: names) else {
                return "\(fact): it will be resolved when the other nodes can reach \(them)"
            }
            return "\(fact): start \(them). If a node is permanently lost, run 'gyre remove \(name)' or 'gyre "
                + "replace \(name) --with NEW', and the remaining nodes will resolve the transaction"
        }
    }

    /// Explains why transactions are not atomic yet, or nil if they are. Every upgrade passes through this state, so it
    /// does not count as a problem for monitoring.
    package var transactions: String? {
        let counters = self.rows.compactMap(\.report).flatMap(\.counters)
        guard counters.contains(where: { $0.name == StatusReport.transactionsOff && $0.value > 0 }) else { return nil }
        let members = self.rows.filter { $0.state != "removed" }
        let old = members.filter { $0.record.format < FormatVersion.transactions }
        let down = members.filter { $0.report == nil && $0.record.diskFormat < FormatVersion.transactions }
        var steps: [String] = []
        if !old.isEmpty { steps.append("upgrade " + old.map(\.record.name).joined(separator: ", ")) }
        if !down.isEmpty { steps.append("start " + down.map(\.record.name).joined(separator: ", ")) }
        let advice = steps.isEmpty ? "the nodes are about to enable atomic commits" : steps.joined(separator: " and ")
        return "multi-key transactions are not atomic yet: \(advice)"
    }
}
