package import GyreBase
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Returns a warning for each node that has found a damaged file in its store.
    static func damagedStores(_ rows: [Row]) -> [String] {
        rows.compactMap { row in
            guard let report = row.report, report.counters.contains(where: { $0.name == StatusReport.storeDamaged })
            else { return nil }
            let name = row.record.name
            let advice =
                report.replicas > 1
                ? "make sure that all other nodes are up and intact, then stop \(name), move its store directory away "
                    + "and start it again"
                : "no other node has this data, so keep the store and restore a backup into a new cluster"
            return "a file in the store of \(name) is corrupt, so some of its data cannot be listed, repaired or "
                + "transferred: \(advice)"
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
