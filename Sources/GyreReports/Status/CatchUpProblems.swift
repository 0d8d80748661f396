import GyreBase
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// The number of anti-entropy exchanges that the responding nodes still have to run with `node` because it missed
    /// writes.
    static func catchUpComparisons(of node: NodeID, in reports: [NodeStatus]) -> UInt64 {
        reports.compactMap { $0.peers.missedPartitions[node] }.reduce(0, &+)
    }

    /// Returns a warning for each running node that lacks writes. Nodes that are down are reported separately.
    static func nodesCatchingUp(_ rows: [Row]) -> [String] {
        rows.filter { $0.isUp && $0.shortfall.contains(.catchingUp) }.map { row in
            let counts = [(row.backlog.count, "hint"), (row.catchUpComparisons, "comparison")].filter { $0.0 > 0 }
            let left = counts.isEmpty ? "" : " (\(counts.map { countText($0, $1) }.joined(separator: " and ")) left)"
            return
                "\(row.record.name) is catching up on writes that it missed\(left): wait before you stop another node"
        }
    }
}
