package import GyreAdmin
package import GyreBase
package import GyreClient
package import GyreMembership
package import GyreMessages

/// The cluster status that `gyre status` and the HTTP listener show: one row per member, and the problems that need an
/// operator's attention.
package struct StatusSummary: Sendable {
    /// One member.
    package struct Row: Sendable {
        /// The member's record, merged from the views of all nodes.
        package let record: MemberRecord
        /// joining, normal, leaving, down, unreachable or removed.
        package let state: String
        /// Its fraction of all stored replicas, 0 to 1.
        package let share: Double
        /// The member's own report, or nil if it did not respond.
        package let report: NodeStatus?
        /// The hints that the responding nodes store for this member.
        package let backlog: Backlog
        /// The number of anti-entropy exchanges still needed to deliver the writes that the member missed and that no
        /// hint covers.
        let catchUpComparisons: UInt64
        /// What the member may lack.
        let shortfall: Shortfall
        /// Whether the member may still be running.
        let verdict: Reachability.Verdict
        /// The members and seeds that this member cannot reach.
        let faults: [LinkFault]
        /// The condition that the member is waiting for before it forms a cluster, or nil if it is not waiting.
        let foundingWait: FoundingQuestion.Answer?
        /// The reason why the member sent this client no report, if one is known.
        let silence: String?

        /// The partition transfers to and from the member.
        package var transfer: Transfer? { self.report.map(Transfer.init) }

        /// Whether the member can receive hints: it responds, and its peers do not consider it dead.
        var isUp: Bool { self.report != nil && self.record.liveness != .dead && self.state != "removed" }

        /// Whether all responding nodes consider the member dead.
        var isLost: Bool { self.verdict != .present }

        /// Whether the status may recommend removing the member.
        var mayBeRemoved: Bool { self.verdict == .down }
    }

    /// The hints that are waiting for one node, summed over the nodes that store them.
    package struct Backlog: Sendable {
        package private(set) var count: UInt64 = 0
        /// Bytes of keys and records.
        package private(set) var bytes: UInt64 = 0
        /// The age of the oldest hint, in whole seconds. It shows how far the node lags on hinted writes.
        package private(set) var lagSeconds: UInt64 = 0

        /// The lag at which waiting hints are reported as a problem.
        static let lagSecondsTolerated: UInt64 = 60

        init(of target: NodeID, in reports: [NodeStatus]) {
            for kept in reports.flatMap(\.hints) where kept.target == target {
                self.count &+= kept.count
                self.bytes &+= kept.bytes
                if kept.count > 0 { self.lagSeconds = max(self.lagSeconds, kept.ageMilliseconds / 1_000) }
            }
        }
    }

    /// One row per member, sorted by name.
    package let rows: [Row]
    /// The problems that need an operator's attention, one sentence each. Empty if the cluster is healthy.
    package var problems: [String] { self.clusterProblems + (self.ignoresBackups ? [] : self.backups.problems) }
    /// Whether `problems` omits overdue backups, for example during a rolling restart that waits for healthy nodes.
    package var ignoresBackups = false
    /// The age and result of the last backups.
    package let backups: BackupSummary
    private let clusterProblems: [String]
    /// The cluster ID; nil while no node that answered has one.
    package let clusterID: ClusterID?
    /// The first report, used for values that are the same on all nodes. Nil if no node responded.
    private let first: NodeStatus?
    private let agreesOnRing: Bool
    private let deletion: DeletionSummary
    private let rebuild: RebuildSummary

    /// Describes the tombstones that cannot be garbage-collected, and why. Nil if collection is not blocked.
    package var deletions: String? { self.deletion.text }

    /// The region and its links.
    package let regions: RegionSummary
    /// Which buckets are strict.
    package let strictness: StrictnessSummary
    /// Advice that does not make the cluster unhealthy, one sentence each.
    package let notes: [String]
    /// The security note about nodes that are open to the network, or nil if there are none.
    package let openness: String?

    /// Builds the summary from the nodes' reports, the ring change in progress (if any), and the nodes' connection
    /// failures.
    package init(
        _ status: ClusterStatus, _ change: RingReport? = nil, links: [NodeID: [LinkFault]] = [:],
        foundingWaits: [NodeID: FoundingQuestion.Answer] = [:], regions: RegionSummary = RegionSummary(),
        backups: BackupSummary = BackupSummary(), damage: [NodeID: DamageReport] = [:]
    ) {
        self.backups = backups
        self.regions = regions
        self.strictness = StrictnessSummary(status)
        self.notes = [self.strictness.note, UnevenShares(status).text, Self.crowdedPartition(status)].compactMap { $0 }
        let reach = Reachability(status, links: links)
        let first = status.reports.first
        self.first = first
        self.clusterID = status.reports.lazy.compactMap(\.clusterID).first
        self.agreesOnRing = status.agreesOnRing
        self.rows = status.members.sorted { ($0.name, $0.node) < ($1.name, $1.node) }.map { record in
            let verdict = reach.verdict(record.node)
            let state =
                switch verdict {
                case .present: Self.word(record.state)
                case .refusing, .cutOff: "unreachable"
                case .stopped, .down: "down"
                }
            return Row(
                record: record, state: state, share: first?.share(of: record.node) ?? 0,
                report: status.report(of: record.node), backlog: Backlog(of: record.node, in: status.reports),
                catchUpComparisons: Self.catchUpComparisons(of: record.node, in: status.reports),
                shortfall: status.shortfall(of: record.node), verdict: verdict, faults: reach.faults[record.node] ?? [],
                foundingWait: foundingWaits[record.node].flatMap { $0.isWaiting ? $0 : nil },
                silence: status.silences[record.node]?.reason
            )
        }
        self.openness = Self.openness(self.rows)
        self.deletion = DeletionSummary(self.rows, isRingChanging: status.isRingChanging, regions: regions)
        self.rebuild = RebuildSummary(status, change)
        self.clusterProblems =
            Self.problems(self.rows, status, damage) + self.rebuild.problems + Self.blocked(self.rows, status, change)
            + regions.problems + Self.stalledUpgrade(status)
    }

    /// Explains why hints and ring changes stall once the previous release has stored keys of an ordered bucket.
    private static func stalledUpgrade(_ status: ClusterStatus) -> [String] {
        guard status.reports.contains(where: \.disk.refusesOrderedRecords) else { return [] }
        return [
            "a node that has not been upgraded has stored keys in a bucket whose name ends in '\(OrderedBucket.suffix)', "
                + "and the upgraded nodes cannot accept them. Stop all nodes, and then start each with the new version"
        ]
    }

    /// Warns of a partition that is slow to repair, transfer and back up, because each of its Merkle leaves has
    /// thousands of keys.
    private static func crowdedPartition(_ status: ClusterStatus) -> String? {
        guard let keys = status.reports.map(\.disk.fullestPartitionKeys).max(), keys >= 8_000_000 else { return nil }
        return "one partition has \(keys) keys, which slows down its repairs and backups. "
            + "If most of them are in one group of an ordered bucket, divide that group, for example by month"
    }

    /// The state of a member as one word, according to one node's record of it.
    package static func word(_ record: MemberRecord) -> String {
        record.state != .removed && record.liveness == .dead ? "down" : Self.word(record.state)
    }

    private static func word(_ state: MemberState) -> String {
        switch state {
        case .joining: "joining"
        case .normal: "normal"
        case .leaving: "leaving"
        case .removed: "removed"
        }
    }

    /// Reports the unavailable nodes that block a ring change, and what to do about them.
    private static func blocked(_ rows: [Row], _ status: ClusterStatus, _ change: RingReport?) -> [String] {
        guard let change else { return status.isRingChanging ? ["the ring is changing"] : [] }
        guard change.isChanging else { return [] }
        let late = change.waitsFor.compactMap { node -> String? in
            guard let row = rows.first(where: { $0.record.node == node }) else { return "\(node) responds" }
            if row.isUp { return nil }
            guard row.mayBeRemoved else { return "all nodes can reach \(row.record.name)" }
            return "\(row.record.name) responds: start it, or \(MemberProblems(rows).remedy(forLossOf: row))"
        }
        let problems = late.map { "the ring cannot change until \($0)" } + PausedFetches(status, change).problems
        guard problems.isEmpty else { return problems }
        return [change.isCanceling ? "the ring change is being canceled" : "the ring is changing"]
    }

    private static func problems(_ rows: [Row], _ status: ClusterStatus, _ damage: [NodeID: DamageReport]) -> [String] {
        var problems = Self.degradedNodes(rows) + Self.foundingWaits(rows) + LinkProblems(rows).texts
        problems += MemberProblems(rows).texts
        problems += Self.missingQuorums(rows) + Self.longContexts(rows, damage)
        let down = rows.filter { $0.state == "down" }.map(\.record.name)
        if rows.contains(where: \.isLost), rows.allSatisfy({ $0.isLost || ["joining", "removed"].contains($0.state) }) {
            let advice =
                rows.contains { $0.state == "unreachable" }
                ? " and able to reach each other"
                : ". Start \(down.joined(separator: ", "))"
                    + (rows.allSatisfy { !$0.isLost || $0.mayBeRemoved }
                        ? ", or run 'gyre remove' for nodes that are permanently lost" : "")
            problems.append(
                "the cluster has not formed yet and cannot serve requests: more than half of its nodes must be up\(advice)"
            )
        }
        for row in rows where row.report?.process.isIdentityInUse == true {
            problems.append("another process is using the identity of \(row.record.name): stop that process")
        }
        problems += Self.openTransactions(rows)
        problems += Self.wrongClocks(rows)
        problems += Self.disputedClocks(rows)
        problems += Self.damagedStores(rows, damage)
        problems += Self.scantDisks(rows)
        problems += Self.largeCollections(rows)
        problems += Self.readOnlyCollections(status.reports)
        problems += Self.endingCertificates(rows) + Self.ignoredDefaultUser(rows)
        problems += Self.nodesCatchingUp(rows)
        problems += Self.waitingHints(rows, status.reports)
        if !status.agreesOnRing { problems.append("the nodes do not agree on the ring") }
        // Remove duplicates, which arise if a node is listed under several former node IDs.
        var seen: Set<String> = []
        return problems.filter { seen.insert($0).inserted }
    }

    /// Reports hints whose target is not up, or that have waited too long. `nodesCatchingUp` reports the other backlogs.
    private static func waitingHints(_ rows: [Row], _ reports: [NodeStatus]) -> [String] {
        var targets = rows.map { row in
            (
                name: row.record.name, backlog: row.backlog,
                isFine: row.isUp && row.backlog.lagSeconds < Backlog.lagSecondsTolerated
            )
        }
        let strangers = Set(reports.flatMap(\.hints).map(\.target)).subtracting(rows.map(\.record.node))
        for node in strangers.sorted() {
            let name = node == .newOwners ? "the new owners of converted keys in ordered buckets" : node.description
            targets.append((name: name, backlog: Backlog(of: node, in: reports), isFine: false))
        }
        return targets.filter { $0.backlog.count > 0 && !$0.isFine }.map { target in
            target.backlog.count == 1
                ? "1 hint is waiting for \(target.name)"
                : "\(target.backlog.count) hints are waiting for \(target.name)"
        }
    }

    package var json: JSONText {
        let fields: [(String, JSONText)] = [
            ("healthy", .bool(self.problems.isEmpty)), ("problems", .list(self.problems.map(JSONText.text))),
            ("nodes", .list(self.rows.map(self.node))),
            ("cluster", self.first.map { .text($0.cluster) } ?? .null),
            ("cluster_id", self.clusterID.map { .text($0.description) } ?? .null), ("ring", self.ring),
            ("format", FormatSummary(self.rows)?.json ?? .null), ("deleted", self.deletion.json),
            ("stale_settings", self.staleSettings.map { .text($0) } ?? .null),
            ("open", self.openness.map { .text($0) } ?? .null),
            ("strict", .object(self.strictness.fields)), ("notes", .list(self.notes.map(JSONText.text))),
            ("backups", self.backups.json),
        ]
        return .object(fields + self.rebuild.fields + self.regions.fields)
    }

    private var ring: JSONText {
        guard let first = self.first else { return .null }
        return .object([
            ("partitions", .unsigned(UInt64(first.partitionCount))), ("replicas", .unsigned(UInt64(first.replicas))),
            ("hash", .text(hexadecimal(first.ringHash))), ("agreed", .bool(self.agreesOnRing)),
        ])
    }

    private func link(_ fault: LinkFault) -> JSONText {
        let name = self.rows.first { $0.record.node.rawValue == fault.node }?.record.name
        return .object([
            ("name", name.map { .text($0) } ?? .null), ("address", .text(fault.address)),
            ("reason", .text(fault.reason)),
        ])
    }

    private func node(_ row: Row) -> JSONText {
        let fields: [(String, JSONText)] = [
            ("name", .text(row.record.name)), ("node", .text(row.record.node.description)),
            ("state", .text(row.state)), ("address", .text(row.record.address.description)),
            ("zone", .text(row.record.zone)), ("weight", .integer(Int64(row.record.weight))),
            ("share", .number(row.share)), ("keys", row.keys.map { .unsigned($0) } ?? .null),
            ("disk_bytes", row.diskBytes.map { .unsigned($0) } ?? .null),
            ("disk_free_bytes", row.room.map { .unsigned($0.freeBytes) } ?? .null),
            ("hints_pending", .unsigned(row.backlog.count)),
            ("hint_bytes", .unsigned(row.backlog.bytes)), ("lag_s", .unsigned(row.backlog.lagSeconds)),
            ("catch_up_comparisons", .unsigned(row.catchUpComparisons)),
            ("transfers", .unsigned(row.transfer?.partitionsLeft ?? 0)),
            ("transfer_bytes_per_s", .unsigned(row.transfer?.bytesPerSecond ?? 0)),
            ("transfer_estimate_s", row.transfer?.estimateSeconds.map { .unsigned($0) } ?? .null),
            ("version", .text(row.record.softwareVersion)), ("format", .unsigned(UInt64(row.record.format.rawValue))),
            ("health_fault", row.healthFault.map { .text($0.rawValue) } ?? .null),
            ("sheds_clients", row.shedsClients.map { .bool($0) } ?? .null),
            ("cannot_reach", .list(row.faults.map(self.link))),
        ]
        return .object(fields + Self.reportedFields.map { name, value in (name, row.report.flatMap(value) ?? .null) })
    }

    /// The fields of a node that are null if it has not answered.
    private static var reportedFields: [(String, (NodeStatus) -> JSONText?)] {
        [
            ("disk_size_bytes", { $0.disk.room.map { .unsigned($0.sizeBytes) } }),
            ("tombstones", { $0.disk.hasFigures ? .unsigned($0.disk.tombstones) : nil }),
            ("connections", { .integer(Int64($0.process.connections)) }),
            ("transactions_open", { .integer(Int64($0.transactions.open)) }),
            ("smallest_writes", { .integer(Int64($0.quorums.smallestWrites)) }),
            ("clock_ahead_ms", { .integer($0.clock.aheadMilliseconds) }),
            ("certificate_expires_ms", { $0.security.certificate.map { .unsigned($0.expires.milliseconds) } }),
            ("counters", Self.counters),
        ]
    }

    private static func counters(of report: NodeStatus) -> JSONText? {
        .object(report.counters.sorted { $0.key < $1.key }.map { ($0.key, JSONText.unsigned($0.value)) })
    }
}
