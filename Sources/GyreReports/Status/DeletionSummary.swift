import GyreBase
import GyreMembership
import GyreMessages

/// The tombstones of deleted and expired keys, and what their garbage collection is waiting for.
struct DeletionSummary {
    /// The number of tombstones on all nodes. `collected` is the number collected since each node started.
    private let tombstones: UInt64
    private let collected: UInt64
    /// The conditions that must hold before garbage collection continues, one phrase each.
    private let reasons: [String]

    init(_ rows: [StatusSummary.Row], isRingChanging: Bool, regions: RegionSummary) {
        self.tombstones = rows.compactMap(\.report?.disk.tombstones).reduce(0, &+)
        self.collected = rows.compactMap(\.report?.disk.tombstonesCollected).reduce(0, &+)
        let members = rows.filter { $0.state != "removed" }
        var reasons = members.filter { $0.report == nil }.map {
            "\($0.record.name) is back\(Self.absence(of: $0, rows))"
        }
        if members.contains(where: { $0.report != nil && !$0.isUp }) {
            reasons.append("all nodes can reach each other")
        }
        if isRingChanging { reasons.append("the ring change is complete") }
        if members.contains(where: { $0.backlog.count > 0 }) { reasons.append("all hints are delivered") }
        self.reasons =
            reasons + regions.links.filter { !$0.fault.isEmpty }.map { "all nodes of region \($0.region) are back" }
    }

    /// Returns a suffix such as ` (down for 3h)` that says how long the node has been considered dead, or an empty
    /// string.
    private static func absence(of row: StatusSummary.Row, _ rows: [StatusSummary.Row]) -> String {
        let spans = rows.compactMap { $0.report?.peers.deadMilliseconds[row.record.node] }
        guard let longest = spans.max(), row.isLost else { return "" }
        for (unit, size) in [("d", UInt64(86_400_000)), ("h", 3_600_000), ("m", 60_000)] where longest >= 2 * size {
            return " (\(row.state) for \(longest / size)\(unit))"
        }
        return " (\(row.state) for \(longest / 1_000)s)"
    }

    /// The human-readable summary, or nil if garbage collection is not blocked.
    var text: String? {
        guard self.tombstones > 0, !self.reasons.isEmpty else { return nil }
        let records =
            self.tombstones == 1
            ? "1 deleted or expired record" : "\(self.tombstones) deleted or expired records"
        return "\(records) cannot be garbage-collected until \(self.reasons.joined(separator: ", and "))"
    }

    var json: JSONText {
        .object([
            ("tombstones", .unsigned(self.tombstones)), ("collected", .unsigned(self.collected)),
            ("waits_for", .list(self.tombstones > 0 ? self.reasons.map(JSONText.text) : [])),
        ])
    }
}
