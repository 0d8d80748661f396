import GyreAdmin
import GyreBase
import GyreCausality
package import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Returns a warning for each degraded node, with the cause and advice. Nodes that are only recovering come last.
    static func degradedNodes(_ rows: [Row]) -> [String] {
        let ordered = rows.filter { $0.healthFault != .recovering } + rows.filter { $0.healthFault == .recovering }
        return ordered.compactMap { row in
            row.healthFault.map { "\($0.sentence(about: row.record.name)). \($0.advice)" }
        }
    }

    /// Warns of a key whose vector clock approaches `VersionVector.actorsMax` entries.
    static func longContexts(_ rows: [Row], _ damage: [NodeID: DamageReport]) -> [String] {
        let contexts = rows.compactMap { row in row.report?.longContext.map { (node: row.record.node, context: $0) } }
        guard let (node, context) = contexts.max(by: { $0.context.entries < $1.context.entries }) else { return [] }
        let (entries, token) = (context.entries, " (token \(context.token))")
        // Only administrators receive the name.
        let key = damage[node]?.longContextKey.map { "the key \($0.quoted)" }
        return [
            "the vector clock of \(key ?? "a recently written key" + token) has \(entries) entries, and writes fail beyond "
                + "\(VersionVector.actorsMax). Check for nodes that crash repeatedly. To shorten the clock, delete the key and write it again later"
        ]
    }

    /// Says which requests fail because too few nodes are available.
    static func missingQuorums(_ rows: [Row]) -> [String] {
        let owners = rows.filter { $0.record.state.ownsRanges }
        let available = owners.filter { !$0.isLost && $0.healthFault != .stalledDisk }
        let needed = rows.compactMap(\.report?.quorums.nodesNeeded).min() ?? 0
        // A cluster with too few members is reported separately.
        guard owners.count >= needed else { return [] }
        if available.count < needed {
            return [
                "too few nodes are available for a quorum (\(needed) required, \(available.count) available), "
                    + "so requests with the default quorums fail"
            ]
        }
        // Each node counts the partitions in which it reaches no majority. Use the count of the best-connected node.
        let reporting = available.filter { $0.report != nil }
        let partitions = reporting.compactMap(\.report?.quorums.partitionsWithoutMajority).min() ?? 0
        guard partitions > 0, let total = reporting.first?.report?.partitionCount else { return [] }
        return [
            "some keys of strict buckets are unavailable, because a majority of the owners cannot be reached in "
                + "\(partitions) of \(total) partitions"
        ]
    }
}

extension StatusSummary.Row {
    /// The fault that makes the member degraded. Nil for a lost or removed member, whose last reported fault is
    /// outdated.
    package var healthFault: HealthFault? { self.isLost || self.state == "removed" ? nil : self.record.healthFault }

    /// Whether the node directs its clients to other nodes, or nil if it did not respond.
    var shedsClients: Bool? { self.report?.process.shedsClients }

    /// The number of keys that the node stores, or nil if the node or its disk did not respond.
    package var keys: UInt64? { self.report.flatMap { $0.disk.hasFigures ? $0.keys : nil } }

    /// The size of the node's store, or nil if the node or its disk did not respond.
    package var diskBytes: UInt64? { self.report.flatMap { $0.disk.hasFigures ? $0.diskBytes : nil } }
}
