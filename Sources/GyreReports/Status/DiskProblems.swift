package import GyreAdmin
package import GyreBase
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Returns the problems of the nodes whose stores are damaged or incomplete.
    static func damagedStores(_ rows: [Row], _ damage: [NodeID: DamageReport]) -> [String] {
        rows.flatMap { row -> [String] in
            let name = row.record.name
            let report = damage[row.record.node]
            let command = "gyre repair --accept-loss --node-name \(name)"
            var problems: [String] = []
            if row.shortfall.contains(.unsavedFile) {
                problems.append(
                    "a file in the store of \(name) was deleted, and cannot be written again: do not stop \(name), "
                        + "and remove the cause that its log names")
            }
            if row.shortfall.contains(.damagedFile) {
                let advice = report.map { $0.obstacle ?? "the node is restarting to repair it" } ?? "see the node's log"
                problems.append("a file in the store of \(name) is corrupt: \(advice)")
            }
            let obstacle = row.report?.damage.isHealingBlocked == true ? Self.obstacleToHealing(rows) : nil
            if row.report?.damage.isHealingBlocked == true, obstacle != nil || !Self.areOthersIntact(rows, besides: row)
            {
                let lost = report?.lossText(naming: DamageReport.namedMax) ?? "some keys"
                if let obstacle {
                    problems.append("\(name) has lost \(lost), and cannot recover the data while \(obstacle)")
                } else {
                    problems.append(
                        "\(name) has lost \(lost), and no node can provide a copy that is known to be current. "
                            + "To continue with the copies that remain, which may be outdated or missing, run: \(command)"
                    )
                }
            } else if row.shortfall.contains(.lostRecords) {
                let lost = report?.lossText(naming: 5) ?? "some keys"
                problems.append("\(name) has lost \(lost), and is fetching the data from the other nodes")
            } else if row.shortfall.contains(.verifying) {
                problems.append("\(name) is searching its store for lost records")
            }
            if row.shortfall.contains(.outdated) {
                problems.append(
                    "the store of \(name) was restored from an older copy and has been kept, so deleted keys may have "
                        + "returned: check the data, then run: \(command)")
            }
            return problems
        }
    }

    /// Whether every key of `row` has another owner, and no other node lacks anything. Healing then succeeds, even if an
    /// obstacle that has just ended made the last attempts fail.
    private static func areOthersIntact(_ rows: [Row], besides row: Row) -> Bool {
        guard let report = row.report, report.replicas > 1, !report.transfers.isRingChanging else { return false }
        let others = rows.filter { $0.record.node != row.record.node && $0.report != nil }
        return others.contains { $0.state == "normal" } && others.allSatisfy { $0.shortfall.isSubset(of: .catchingUp) }
    }

    /// Why a copy of lost data may exist, but not have arrived; nil if nothing is in the way.
    private static func obstacleToHealing(_ rows: [Row]) -> String? {
        let members = rows.filter {
            $0.record.state != .removed && !rows.compactMap(\.record.replaces).contains($0.record.node)
        }
        if let silent = members.first(where: { $0.report == nil }) {
            return "\(silent.record.name) does not respond: start it, or remove it if it is permanently lost"
        }
        for row in members {
            let name = row.record.name
            if row.healthFault != nil { return "\(name) is degraded" }
            // A seed that is no longer a member has no data.
            if row.faults.contains(where: { $0.node != nil }) { return "\(name) cannot reach all other nodes" }
            if row.room?.refusesPuts(already: true) == true, members.count > 1 {
                return "the disk of \(name) is full: free up space"
            }
        }
        return nil
    }

    /// Reports disks that are full or filling up. The warning comes long before writes are refused, because replicas
    /// with equal disks all become full at about the same time.
    static func scantDisks(_ rows: [Row]) -> [String] {
        rows.compactMap { row in
            guard let room = row.room else { return nil }
            let disk = "the disk of \(row.record.name)"
            let space = "\(byteText(room.freeBytes)) of \(byteText(room.sizeBytes)) free"
            if room.refusesPuts(already: false) {
                return "\(disk) is full (\(space)), so the node refuses writes: free up space or add a node"
            }
            // A node whose disk was full accepts writes again only when it has more free space than the reserve.
            if room.refusesPuts(already: true) {
                return "\(disk) is nearly full (\(space)), so the node may refuse writes: free up space or add a node"
            }
            return room.isScant ? "\(disk) has only \(space): free up space or add a node" : nil
        }
    }
}

extension StatusSummary.Row {
    /// The free space on the node's disk, or nil if the node does not report it.
    package var room: DiskRoom? { self.report?.disk.room }
}

extension DamageReport {
    /// The lost keys and token ranges in words, with at most `limit` names of each; nil if there are none.
    package func lossText(naming limit: Int) -> String? {
        func list(_ items: [String], of count: Int) -> String {
            items.prefix(limit).joined(separator: ", ") + (count > min(limit, items.count) ? ", …" : "")
        }
        var parts: [String] = []
        if self.keyCount > 0 {
            let names = self.keys.isEmpty ? "see 'gyre status'" : list(self.keys.map(\.quoted), of: self.keyCount)
            parts.append("\(countText(self.keyCount, "key")) (\(names))")
        }
        if self.rangeCount > 0 {
            let ranges = "\(countText(self.rangeCount, "token range")) (\(list(self.ranges, of: self.rangeCount)))"
            parts.append(parts.isEmpty ? "records in \(ranges)" : "possibly others in \(ranges)")
        }
        return parts.isEmpty ? nil : parts.joined(separator: " and ")
    }
}
