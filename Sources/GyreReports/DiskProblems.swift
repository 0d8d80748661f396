package import GyreBase
package import GyreInquiries
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Returns the problems of the nodes whose stores are damaged or incomplete.
    static func damagedStores(_ rows: [Row], _ damage: [NodeID: DamageReport]) -> [String] {
        rows.flatMap { row -> [String] in
            func has(_ counter: String) -> Bool { row.report?.counters.contains { $0.name == counter } ?? false }
            let name = row.record.name
            let report = damage[row.record.node]
            let command = "gyre repair --accept-loss --node-name \(name)"
            var problems: [String] = []
            if has(StatusReport.storeDamaged) {
                let advice = report.map { $0.obstacle ?? "the node is restarting to repair it" } ?? "see the node's log"
                problems.append("a file in the store of \(name) is corrupt: \(advice)")
            }
            let lost = report?.lossText ?? "some keys"
            if has(StatusReport.healingBlocked) {
                problems.append(
                    "\(name) has lost \(lost), and the other nodes cannot provide a copy that is known to be current: "
                        + "start any nodes that are down. To continue with the copies that remain, run: \(command)")
            } else if has(StatusReport.gapLeaves) || has(StatusReport.corruptKeys) {
                problems.append("\(name) has lost \(lost), and is fetching the data from the other nodes")
            } else if has(StatusReport.storeVerifying) {
                problems.append("\(name) is searching its store for lost records")
            }
            if has(StatusReport.storeOutdated) {
                problems.append(
                    "the store of \(name) was restored from an older copy and has been kept, so deleted keys may have "
                        + "returned: check the data, then run: \(command)")
            }
            return problems
        }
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
    package var room: DiskRoom? {
        func value(_ name: String) -> UInt64? { self.report?.counters.first { $0.name == name }?.value }
        guard let free = value(StatusReport.diskFree), let size = value(StatusReport.diskSize) else { return nil }
        return DiskRoom(freeBytes: free, sizeBytes: size)
    }
}

extension DamageReport {
    /// How many keys and ranges a line of text names.
    private static let shownMax = 5

    /// The lost keys and token ranges, in words; nil if there are none.
    package var lossText: String? {
        func list(_ items: [String], of count: Int) -> String {
            items.prefix(Self.shownMax).joined(separator: ", ") + (count > Self.shownMax ? ", …" : "")
        }
        var parts: [String] = []
        if self.keyCount > 0 {
            let names = self.keys.map { "\($0.bucket)/\($0.key)".debugDescription }
            parts.append("\(countText(self.keyCount, "key")) (\(list(names, of: self.keyCount)))")
        }
        if self.rangeCount > 0 {
            parts.append(
                "records in \(countText(self.rangeCount, "token range")) (\(list(self.ranges, of: self.rangeCount)))")
        }
        return parts.isEmpty ? nil : parts.joined(separator: " and ")
    }
}
