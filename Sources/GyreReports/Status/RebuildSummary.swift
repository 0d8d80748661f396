package import GyreClient
package import GyreMessages

/// The missing replicas and the state of their rebuild, as `gyre status` and `gyre remove` report them.
package struct RebuildSummary: Sendable {
    /// The JSON fields for a cluster whose status could not be read.
    package static let unknownFields: [(String, JSONText)] = [
        (Self.partitionsField, .null), (Self.awaitedField, .null),
    ]
    private static let partitionsField = "partitions_lacking_replicas"
    private static let awaitedField = "rebuild_waiting_for"

    private let missing: MissingReplicas
    /// The number of affected partitions as a clause to append; empty if it is unknown or zero.
    private let extent: String
    /// Whether the ring has fewer than N owners.
    private let lacksOwners: Bool

    /// - Parameter ring: needed to count the partitions if `status.hasAbsentMembers`.
    package init(_ status: ClusterStatus, _ ring: RingReport?) {
        let missing = MissingReplicas(status, ring)
        self.missing = missing
        self.lacksOwners = status.reports.contains { $0.ringOwners.count < $0.replicas }
        guard let partitions = missing.partitions, partitions > 0, let report = status.reports.first else {
            self.extent = ""
            return
        }
        self.extent =
            " (\(partitions) of \(report.partitionCount) partitions \(partitions == 1 ? "has" : "have") fewer than "
            + "\(countText(report.replicas, "replica")) on running nodes)"
    }

    /// The clause `n4 was removed` or `n4, n5 were removed`.
    package static func removal(of names: [String]) -> String {
        "\(names.joined(separator: ", ")) \(names.count == 1 ? "was" : "were") removed"
    }

    /// The clause to append to `removal` when the ring change has ended.
    package func outcome(ofRemoving count: Int) -> String {
        self.lacksOwners
            ? ", but fewer than N nodes remain; add a node to restore the missing replicas"
            : ", and \(count == 1 ? "its" : "their") replicas have been rebuilt"
    }

    /// The clause that says which nodes block the rebuild; nil if none does.
    package var obstacle: String? {
        let names = self.missing.awaited
        guard !names.isEmpty else { return nil }
        return "nothing is rebuilt until \(names.joined(separator: ", ")) \(names.count == 1 ? "is" : "are") "
            + "back or removed too\(self.extent)"
    }

    /// A warning that the replicas of removed nodes have not been rebuilt yet, or an empty list.
    var problems: [String] {
        let names = self.missing.removed
        guard !names.isEmpty else { return [] }
        let progress = "\(names.count == 1 ? "its" : "their") replicas have not been rebuilt yet\(self.extent)"
        return ["\(Self.removal(of: names)), but \(self.obstacle ?? progress)"]
    }

    /// The JSON fields.
    package var fields: [(String, JSONText)] {
        [
            (Self.partitionsField, self.missing.partitions.map { .integer(Int64($0)) } ?? .null),
            (Self.awaitedField, .list(self.missing.awaited.map(JSONText.text))),
        ]
    }
}
