package import GyreBase
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Disks that will be full, or are. Equal replicas fill up together, so this comes long before anything is refused.
    static func scantDisks(_ rows: [Row]) -> [String] {
        rows.compactMap { row in
            guard let room = row.room, room.isScant else { return nil }
            let (free, size) = (byteText(room.freeBytes), byteText(room.sizeBytes))
            return room.refusesPuts(already: false)
                ? "the disk of \(row.record.name) is full (\(free) of \(size) left), and it refuses writes: make room or add a node"
                : "the disk of \(row.record.name) has \(free) of \(size) left: make room or add a node"
        }
    }
}

extension StatusSummary.Row {
    /// What is left on its disk; nil when it does not say.
    package var room: DiskRoom? {
        func value(_ name: String) -> UInt64? { self.report?.counters.first { $0.name == name }?.value }
        guard let free = value(StatusReport.diskFree), let size = value(StatusReport.diskSize) else { return nil }
        return DiskRoom(freeBytes: free, sizeBytes: size)
    }
}
