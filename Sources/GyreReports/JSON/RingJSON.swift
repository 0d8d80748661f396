package import GyreBase
import GyreMembership
package import GyreMessages

extension NodeStatus {
    /// The members that own a part of the ring, sorted by name.
    package var ringOwners: [MemberView] {
        self.members.filter { $0.ownedSlots > 0 }.sorted { $0.record.name < $1.record.name }
    }

    /// How many replicas each partition has: N, or fewer while the ring has fewer than N nodes.
    package var replicasPerPartition: Int { min(Int(self.replicas), self.ringOwners.count) }

    /// The fraction of all stored replicas that `node` owns. The shares of all nodes add up to 1.
    package func share(of node: NodeID) -> Double {
        let owned = self.members.first { $0.record.node == node }?.ownedSlots ?? 0
        return Double(owned) / Double(max(1, Int(self.partitionCount) * self.replicasPerPartition))
    }

    /// The document of `gyre ring --json`.
    package var ringJSON: JSONText {
        let nodes = self.ringOwners.map { member in
            JSONText.object([
                ("name", .text(member.record.name)), ("node", .text(member.record.node.description)),
                ("partitions", .unsigned(member.ownedSlots)), ("share", .number(self.share(of: member.record.node))),
                ("weight", .integer(Int64(member.record.weight))),
                ("virtual_nodes", .integer(Int64(self.virtualNodes(of: member)))),
            ])
        }
        return .object([
            ("partitions", .unsigned(UInt64(self.partitionCount))), ("epoch", .unsigned(self.ringEpoch)),
            ("hash", .text(hexadecimal(self.ringHash))), ("replicas", .unsigned(UInt64(self.replicas))),
            ("nodes", .list(nodes)),
        ])
    }
}

extension LocationReport {
    /// The owners with the names that `report` knows for them, in preference order.
    package func namedOwners(_ report: NodeStatus) -> [(name: String, node: NodeID)] {
        self.owners.map { node in
            (name: report.members.first { $0.record.node == node }?.record.name ?? "?", node: node)
        }
    }

    /// The document of `gyre ring KEY --json`.
    package func json(bucket: String, key: String, _ report: NodeStatus) -> JSONText {
        self.json(bucket: bucket, key: ("key", .text(key)), report)
    }

    /// Takes the key as a JSON field, so that it can be binary.
    package func json(bucket: String, key: (String, JSONText), _ report: NodeStatus) -> JSONText {
        let list = self.namedOwners(report).map { owner in
            JSONText.object([
                ("name", .text(owner.name)), ("node", .text(owner.node.description)), ("role", .text("primary")),
            ])
        }
        return .object([
            ("bucket", .text(bucket)), key, ("token", .text(self.token.description)),
            ("partition", .unsigned(UInt64(self.partition))), ("owners", .list(list)),
        ])
    }
}
