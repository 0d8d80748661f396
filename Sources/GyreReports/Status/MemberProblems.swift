import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages

/// Describes the problems of a cluster's members, each in one sentence with the command that fixes it.
struct MemberProblems {
    /// All members that were not removed.
    private let rows: [StatusSummary.Row]
    /// N, or 0 if no node responded.
    private let replicas: Int

    init(_ rows: [StatusSummary.Row]) {
        self.rows = rows.filter { $0.state != "removed" }
        self.replicas = rows.lazy.compactMap(\.report).first.map { Int($0.replicas) } ?? 0
    }

    /// The argument that identifies a member in a command: its name, or its node ID if several members share the name.
    func argument(for record: MemberRecord) -> String {
        self.rows.count { $0.record.name == record.name } > 1 ? record.node.description : record.name
    }

    /// One sentence for each problem, in the order of `rows`.
    var texts: [String] {
        self.rows.compactMap(self.text) + self.namesakes + self.missing
    }

    private func text(of row: StatusSummary.Row) -> String? {
        let name = row.record.name
        switch row.state {
        case "down": return self.down(row)
        case "unreachable":
            // `LinkProblems` already reports this member if a peer has recorded a refused connection to it.
            let isExplained = self.rows.contains { other in
                other.faults.contains { $0.node == row.record.node.rawValue && $0.isRefusal }
            }
            return row.verdict == .refusing && !isExplained ? self.silent(row) : nil
        case "joining":
            if row.foundingWait != nil { return nil }
            if self.rows.contains(where: { $0.isLost && $0.record.replaces == row.record.node }) { return nil }
            if self.rows.count == 1, row.faults.contains(where: \.isRefusal) { return nil }
            if row.record.isHeld {
                return "\(name) is waiting to be admitted: run 'gyre join \(self.argument(for: row.record))'"
            }
            if self.rows.contains(where: { $0.state == "down" && self.successor(of: $0)?.node == row.record.node }) {
                return nil
            }
            let late = self.rows.filter(self.isLostOwner).map(\.record.name)
            guard !late.isEmpty else { return "\(name) is joining" }
            return "\(name) is joining and is waiting for \(late.joined(separator: ", "))"
                + (self.prospect(of: row, replacing: late[0]).map { "; \($0)" } ?? "")
        default:
            // Peers relay no requests to a node with a stalled disk. That node is reported separately.
            return row.report == nil && row.healthFault != .stalledDisk ? self.silent(row) : nil
        }
    }

    /// Says when the waiting node of `row` will replace the dead node `old`, or why it will not.
    private func prospect(of row: StatusSummary.Row, replacing old: String) -> String? {
        guard let wait = row.report?.takeover else { return nil }
        let refusal = "it does not replace \(old), because"
        switch wait.obstacle {
        case .disabled: return "\(refusal) it runs with --replace-after off"
        case .severalOwnersDown: return "it replaces no node, because more than one is down or unreachable"
        case .otherZone: return "\(refusal) they are in different zones"
        case .diskSpace: return "\(refusal) the data would not fit on its disk"
        case .ringChange: return "\(refusal) a ring change is in progress"
        case .noMajority: return "\(refusal) the remaining nodes are not a majority"
        case .singleCopies:
            return
                "\(refusal) \(old) may have the only copy of a write: a bucket or node had W=1 when it went down, or a "
                + "node has not been upgraded"
        case .incompleteOwner: return "\(refusal) another node is rebuilding its data or is damaged"
        case .otherCandidate: return "\(refusal) another new node has precedence"
        case .delay:
            let seconds = wait.delayMilliseconds / 1_000
            return "it will replace \(old) in \(ageText(seconds: seconds)), unless \(old) returns"
        }
    }

    private func silent(_ row: StatusSummary.Row) -> String {
        "\(row.record.name) does not respond\(row.silence.map { " (\($0))" } ?? ""): run 'gyre status' on its "
            + "machine, or with --node \(row.record.address)"
    }

    /// Returns the node that is waiting to replace the dead node in `row`. It has the same name, and was started with
    /// an empty disk.
    private func successor(of row: StatusSummary.Row) -> MemberRecord? {
        let namesakes = self.rows.filter { $0.record.name == row.record.name && $0.record.node != row.record.node }
        guard row.record.state.ownsRanges, namesakes.count == 1, namesakes[0].state == "joining" else { return nil }
        return namesakes[0].record
    }

    private func down(_ row: StatusSummary.Row) -> String {
        let (name, argument) = (row.record.name, self.argument(for: row.record))
        let othersDown = self.rows.filter { $0.record.node != row.record.node && self.isLostOwner($0) }
        if let new = self.rows.first(where: { $0.record.replaces == row.record.node && !$0.isLost }) {
            let data = new.record.name == name ? "its data" : "the data of \(name)"
            let names = othersDown.map(\.record.name).joined(separator: ", ")
            return "\(new.record.name) is rebuilding \(data)"
                + (names.isEmpty
                    ? ""
                    : ", and cannot finish until \(names) \(othersDown.count == 1 ? "is" : "are") back, replaced or removed; "
                        + "until then, keys that these nodes share may be unavailable")
        }
        if row.record.isTakingOver,
            let old = self.rows.first(where: { $0.record.node == row.record.replaces && !$0.isLost })
        {
            return
                "\(name) is down, and \(old.record.name) serves no data until \(name) gives its position back: start "
                + "\(name), or remove both with 'gyre remove \(argument) --force'"
        }
        if let successor = self.successor(of: row) {
            guard self.rows.count(where: { $0.isLost && $0.record.state.ownsRanges }) < self.replicas else {
                return
                    "\(name) is down and may have the last copy of some keys, in which case the new node with "
                    + "the same name does not replace it automatically. Start \(name) with its old disk, or run "
                    + "'gyre replace \(argument) --with \(successor.node)'"
            }
            return
                "\(name) is down, and the new node with the same name will replace it after "
                + "the --replace-after delay. To replace it now, run 'gyre replace \(argument) "
                + "--with \(successor.node)'"
        }
        let isNameShared = self.rows.contains { $0.record.name == name && !$0.isLost && $0.state != "removed" }
        let node = isNameShared ? "\(name) at \(row.record.address) (another node has the same name)" : name
        guard row.mayBeRemoved else { return "\(node) is down: start it" }
        guard row.record.state.ownsRanges else { return "\(node) is down: start it, or run 'gyre remove \(argument)'" }
        guard !othersDown.isEmpty else {
            return "\(node) is down: start it, or if it is permanently lost, \(self.remedy(forLossOf: row))"
        }
        let first = self.leavesTooFew(row) ? "start another node and then " : ""
        return "\(node) is down: start it, or if it is permanently lost, start a new node with --hold and run "
            + "'gyre replace \(argument) --with NEW', which copies its data even while another node is down. "
            + "Otherwise, \(first)run 'gyre remove \(argument)'"
    }

    /// What to do if the member of `row` is permanently lost.
    func remedy(forLossOf row: StatusSummary.Row) -> String {
        self.replacement(of: row)
            ?? (self.leavesTooFew(row)
                ? "add a node to replace it" : "run 'gyre remove \(self.argument(for: row.record))'")
    }

    /// Whether a removal of the member of `row` would be refused, because fewer than N owners would remain.
    private func leavesTooFew(_ row: StatusSummary.Row) -> Bool {
        let left = self.rows.count { other in
            other.record.node != row.record.node
                && (other.record.state == .normal || other.state == "joining" && !other.record.isHeld)
        }
        return row.record.state.ownsRanges && left < self.replicas
    }

    /// The advice to replace the owner of `row` with a node that is waiting to join; nil if there is none. Unlike a
    /// removal, this copies the data first.
    private func replacement(of row: StatusSummary.Row) -> String? {
        guard row.state != "joining", let new = self.rows.first(where: { $0.state == "joining" && !$0.isLost }) else {
            return nil
        }
        return "run 'gyre replace \(self.argument(for: row.record)) --with \(self.argument(for: new.record))'"
    }

    /// Whether the member of `row` owns partitions, is down, and has not been replaced.
    private func isLostOwner(_ row: StatusSummary.Row) -> Bool {
        row.isLost && row.record.state.ownsRanges && !self.rows.contains { $0.record.replaces == row.record.node }
    }

    /// Reports running nodes that share a name.
    private var namesakes: [String] {
        let replaced = self.rows.compactMap(\.record.replaces)
        let living = self.rows.filter { !$0.isLost && ($0.report != nil || !replaced.contains($0.record.node)) }
        return Set(living.map(\.record.name)).sorted().compactMap { name in
            let all = living.filter { $0.record.name == name }
            guard all.count > 1 else { return nil }
            let which = all.map { "\($0.record.node) at \($0.record.address)" }.joined(separator: ", ")
            return
                "\(all.count == 2 ? "two" : "\(all.count)") nodes are named \(name) (\(which)): restart "
                + "one with a different --name"
        }
    }

    private var missing: [String] {
        let owners = self.rows.count { $0.record.state.ownsRanges }
        // Do not suggest adding nodes if a seed refuses a node. That node only needs to reach its existing cluster.
        let isRefused = self.rows.contains { $0.faults.contains { $0.node == nil && $0.isRefusal } }
        let isFounding = self.rows.contains { $0.foundingWait != nil }
        guard owners < self.replicas, !isRefused, !isFounding else { return [] }
        guard owners > 0 else { return [self.noOwners] }
        let seed = self.rows.first { $0.report != nil }?.record.address.description ?? "HOST:PORT"
        return [
            "the cluster has only \(countText(owners, "node")), but N=\(self.replicas) requires \(self.replicas): "
                + "add a node with 'gyre serve --name NAME --data DIR --listen HOST:PORT --seed \(seed)'"
        ]
    }

    /// The message for a cluster without owners. Adding empty nodes does not help, because a node that has lost its
    /// store can join a cluster but never forms one.
    private var noOwners: String {
        guard !self.rows.isEmpty, self.rows.allSatisfy({ $0.record.replaces != nil }) else {
            return "no node owns any partitions yet"
        }
        return "no node owns any partitions, because every known node has lost its store. Start a node that still has "
            + "its data. If there is none, restart all nodes with empty data directories and restore a backup"
    }
}
