import GyreAdmin
import GyreBase
package import GyreClient
import GyreMembership
import GyreMessages

/// The state of strict mode, as `gyre status` and `gyre strict-redis` show it. A guarantee counts as in force only if
/// every responding node reports it.
package struct StrictnessSummary: Sendable {
    /// The names of the nodes that report `strict-redis` as on.
    package let nodesOn: [String]
    /// The names of the nodes that report it as off.
    package let nodesOff: [String]
    /// The names of the members that did not respond.
    package let nodesSilent: [String]
    /// A note that names a missing guarantee and how to enable it, or explains why `strict-redis` must stay on. Nil if
    /// neither applies.
    package let note: String?

    private let inForce: StrictnessFigures.Count
    private let waiting: StrictnessFigures.Count
    private let wait: String?

    package init(_ status: ClusterStatus) {
        let members = status.members.filter { $0.state != .removed }.sorted { ($0.name, $0.node) < ($1.name, $1.node) }
        let nodes = members.compactMap { member in
            status.report(of: member.node).map { report in
                (name: member.name, figures: report.strictness)
            }
        }
        let all = nodes.map(\.figures)
        let silent = members.filter { status.report(of: $0.node) == nil }.map(\.name)
        self.nodesOn = nodes.filter(\.figures.isRedisStrict).map(\.name)
        self.nodesOff = nodes.filter { !$0.figures.isRedisStrict }.map(\.name)
        self.nodesSilent = silent
        let notes = [Self.settingNote(status.reports), Self.propertiesNote(all)].compactMap { $0 }
        self.note = notes.isEmpty ? nil : notes.joined(separator: " ")

        var inForce = StrictnessFigures().inForce
        inForce.databases = all.map(\.inForce.databases).min() ?? 0
        inForce.buckets = all.map(\.inForce.buckets).min() ?? 0
        var waiting = StrictnessFigures().waiting
        waiting.databases = (all.map { $0.inForce.databases &+ $0.waiting.databases }.max() ?? 0) &- inForce.databases
        waiting.buckets = (all.map { $0.inForce.buckets &+ $0.waiting.buckets }.max() ?? 0) &- inForce.buckets
        self.inForce = inForce
        self.waiting = waiting

        let total = inForce.total &+ waiting.total
        let differing = nodes.filter { $0.figures.inForce.total &+ $0.figures.waiting.total < total }.map(\.name)
        let step = all.compactMap(\.wait).min { $0.rawValue < $1.rawValue } ?? .awaitsNodes
        self.wait = waiting.total == 0 ? nil : Self.text(of: step, silent: silent, differing: differing)
    }

    private static func propertiesNote(_ figures: [StrictnessFigures]) -> String? {
        guard let count = figures.map(\.weakenedByProperties).max(), count > 0 else { return nil }
        return "strict-redis is on, but bucket properties override it for "
            + "\(countText(Int(clamping: count), "Redis database")). To see them, run 'gyre bucket list'."
    }

    private static func settingNote(_ reports: [NodeStatus]) -> String? {
        let figures = reports.map(\.strictness)
        if figures.contains(where: { !$0.isRedisStrict && $0.inForce.databases &+ $0.waiting.databases == 0 }) {
            return "strict-redis is off, so the Redis databases are in available mode: while nodes are down or "
                + "partitioned, reads can be stale, acknowledged updates can be lost, and a lock can have two holders. "
                + "To make them strict, run 'gyre strict-redis on'."
        }
        guard LargeCollectionState.needsStrictRedis.isReported(in: reports) else { return nil }
        return "strict-redis is on and cannot be turned off, because \(LargeCollectionState.subject) is writable only "
            + "in a strict database."
    }

    /// Whether all nodes that answered have `strict-redis` on.
    package var isOn: Bool { self.nodesOff.isEmpty && !self.nodesOn.isEmpty }

    /// A line that says where strict mode is in force, and what the other strict buckets are waiting for. Nil if no
    /// bucket is strict.
    package var text: String? {
        let parts = [
            Self.text(of: self.inForce).map { "in force for \($0)" },
            Self.text(of: self.waiting).map { "not yet in force for \($0), waiting for \(self.wait ?? "")" },
        ].compactMap { $0 }
        return parts.isEmpty ? nil : "strict guarantee: " + parts.joined(separator: "; ")
    }

    /// The JSON fields.
    package var fields: [(String, JSONText)] {
        [
            ("strict_redis", .bool(self.isOn)),
            ("databases_in_force", .unsigned(self.inForce.databases)),
            ("databases_waiting", .unsigned(self.waiting.databases)),
            ("buckets_in_force", .unsigned(self.inForce.buckets)),
            ("buckets_waiting", .unsigned(self.waiting.buckets)),
            ("waiting_for", self.wait.map(JSONText.text) ?? .null),
            ("summary", self.text.map(JSONText.text) ?? .null),
        ]
    }

    private static func text(of step: StrictGuarantee, silent: [String], differing: [String]) -> String? {
        guard let reason = step.reason else { return nil }
        if !silent.isEmpty { return "\(reason) (no response from \(silent.joined(separator: ", ")))" }
        guard step == .awaitsNodes, !differing.isEmpty else { return reason }
        return "\(reason) (the settings of \(differing.joined(separator: ", ")) differ)"
    }

    private static func text(of count: StrictnessFigures.Count) -> String? {
        let databases =
            count.databases == BucketName.redisDatabases.count
            ? "all Redis databases" : countText(Int(clamping: count.databases), "Redis database")
        let buckets = Int(clamping: count.buckets)
        if count.databases == 0 { return buckets == 0 ? nil : countText(buckets, "bucket") }
        return buckets == 0 ? databases : "\(databases) and \(countText(buckets, "other bucket"))"
    }
}

extension JSONText {
    /// The value of a `notes` field: a list that contains the note, if there is one.
    package init(notes note: String?) { self = .list(note.map { [.text($0)] } ?? []) }
}

extension GyreClient {
    /// The cluster's note about strict mode, if there is one.
    package func strictnessNote() async throws(GyreError) -> String? {
        let report = try await self.ask(StatusQuestion())
        return StrictnessSummary(ClusterStatus(reports: [report])).note
    }
}
