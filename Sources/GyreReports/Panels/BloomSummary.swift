package import GyreClient
import GyreMembership
import GyreMessages

/// The Bloom filter statistics of each node since the node started.
package struct BloomSummary: Sendable {
    /// The counters of one node.
    package struct Counts: Sendable {
        /// How often the filter of an SSTable was asked for a key.
        package let lookups: UInt64
        /// The lookups in which the filter ruled the key out, so that the SSTable was not read.
        package let readsAvoided: UInt64

        /// The lookups in which the SSTable had to be read, because it contained the key or the filter gave a false
        /// positive.
        package var readsNeeded: UInt64 { self.lookups - min(self.lookups, self.readsAvoided) }
    }

    /// The members, sorted by name. The counts are nil for a node that did not respond.
    package let nodes: [(name: String, counts: Counts?)]

    /// Reads the counters in the status reports.
    package init(_ status: ClusterStatus) {
        let members = status.members.filter { $0.state != .removed }.sorted { ($0.name, $0.node) < ($1.name, $1.node) }
        self.nodes = members.map { member in
            guard let report = status.report(of: member.node) else { return (member.name, nil) }
            let counts = Counts(lookups: report.disk.filterChecks, readsAvoided: report.disk.filterNegatives)
            return (member.name, counts)
        }
    }

    /// The document of `gyre status --bloom --json`.
    package var json: JSONText {
        func number(_ count: UInt64?) -> JSONText { count.map(JSONText.unsigned) ?? .null }
        let nodes = self.nodes.map { name, counts in
            JSONText.object([
                ("name", .text(name)), ("lookups", number(counts?.lookups)),
                ("reads_avoided", number(counts?.readsAvoided)), ("reads_needed", number(counts?.readsNeeded)),
            ])
        }
        return .object([("nodes", .list(nodes))])
    }
}
