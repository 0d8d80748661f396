import GyreBase
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Reports each transaction that remains undecided, and names the nodes that its decision is waiting for.
    static func openTransactions(_ rows: [Row]) -> [String] {
        var deciders: [String: Set<String>] = [:]
        var ages: [String: UInt64] = [:]
        let members = MemberProblems(rows)
        let removable = Set(rows.filter(\.mayBeRemoved).map { members.argument(for: $0.record) })
        for wait in rows.compactMap(\.report).flatMap(\.transactions.waits) {
            let id = hexadecimal(wait.transaction)
            let row = rows.first { $0.record.node == wait.node }
            deciders[id, default: []].insert(row.map { members.argument(for: $0.record) } ?? wait.node.description)
            ages[id] = max(ages[id] ?? 0, wait.milliseconds)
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
}
