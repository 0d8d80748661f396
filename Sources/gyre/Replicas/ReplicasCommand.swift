import ArgumentParser
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// Raises or lowers N.
struct ReplicasCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replicas",
        abstract: "Show or change N, the number of replicas of each key.",
        discussion: """
            The command prints a plan and asks for confirmation. To see only the plan, use 'gyre plan replicas N'. \
            The cluster keeps serving reads and writes during the change.

            Once N has been changed, the cluster's N overrides the --replicas setting of every node.
            """)

    @Argument(help: "The new N, from 1 to 7. Omit it to show the current N.") var count: String?
    @Flag(help: "Apply the plan without asking for confirmation.") var yes = false
    @Flag(help: "Show progress and wait until the change is complete.") var wait = false
    @Flag(help: "Proceed even if the plan reports a risk.") var force = false
    @OptionGroup var space: SpaceFlag
    @OptionGroup var cluster: ClusterOptions

    private static func count(_ words: ArraySlice<String>) throws -> Int {
        guard words.count == 1, let count = words.first.flatMap({ Int($0) }), ReplicasChange.counts.contains(count)
        else {
            throw CommandFailure(
                .usage, "the number of replicas must be a single number from 1 to \(ReplicasChange.counts.upperBound)")
        }
        return count
    }

    /// `gyre plan replicas N`.
    static func plan(_ words: ArraySlice<String>, _ client: GyreClient, json: Bool) async throws {
        let count = try Self.count(words)
        let plan = try await client.plan(replicas: count)
        let note = try await client.strictnessNote()
        if json { return StandardStreams.writeLine(plan.json(note: note).line) }
        guard plan.before.replicas != count else { return StandardStreams.writeLine("N is already \(count)") }
        for line in plan.lines(note: note) { StandardStreams.writeLine(line) }
        let flag = !plan.staleReads.isEmpty ? " --force" : plan.space.tooSmall.isEmpty ? "" : " --ignore-space"
        StandardStreams.writeLine(
            "to apply this plan, run: gyre replicas \(count)\(flag)")
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            guard let count = try self.count.map({ try Self.count([$0]) }) else { return try await self.show(client) }
            let plan = try await client.replicas().coming == count ? nil : try await client.plan(replicas: count)
            let note = try await client.strictnessNote()
            if let plan {
                if !self.cluster.json { for line in plan.lines(note: note) { StandardStreams.writeLine(line) } }
                try self.confirm(plan)
                try await client.change(replicas: count)
            }
            if self.wait { try await self.awaitEnd(count, client) }
            let today: Int
            do { (today, _) = try await client.replicas() } catch {
                throw plan == nil ? error : partialFailure(error, after: "the change to N=\(count) was accepted")
            }
            guard !self.wait || today == count else {
                throw CommandFailure(
                    .quorumMissed,
                    "N is \(today) instead of \(count), because the change was canceled or another client changed N",
                    mayHaveHappened: true)
            }
            let isDone = self.wait || plan == nil && today == count
            guard self.cluster.json else {
                return StandardStreams.writeLine(
                    isDone ? "N is \(count)" : "N is changing to \(count); follow the progress with: gyre status")
            }
            let fields: [(String, JSONText)] = [
                ("replicas", .integer(Int64(count))), ("done", .bool(isDone)),
                ("plan", plan?.json(note: note) ?? .null),
            ]
            StandardStreams.writeLine(JSONText.object(fields).line)
        }
    }

    private func show(_ client: GyreClient) async throws {
        let (today, coming) = try await client.replicas()
        let fields: [(String, JSONText)] = [
            ("replicas", .integer(Int64(today))), ("changes_to", coming == today ? .null : .integer(Int64(coming))),
        ]
        StandardStreams.writeLine(
            self.cluster.json
                ? JSONText.object(fields).line
                : "N is \(today)" + (coming == today ? "" : " and is changing to \(coming)")
        )
    }

    private func confirm(_ plan: ReplicasPlan) throws {
        if let risk = plan.staleReads.first, !self.force {
            throw CommandFailure(.usage, "nothing was changed: \(risk). To proceed anyway, add --force.")
        }
        if !self.force { try self.space.check(plan.space) }
        if self.yes { return }
        guard Confirmation.isPossible, !self.cluster.json else {
            throw CommandFailure(.usage, "nothing was changed; to apply the plan, add --yes")
        }
        try Confirmation.ask("Change N to \(plan.after.replicas)?")
    }

    /// Waits until every owner has finished the ring change and handed over the partitions that it no longer owns.
    private func awaitEnd(_ count: Int, _ client: GyreClient) async throws {
        try await ChangeWaiter(client: client, isQuiet: self.cluster.json).wait("replicas \(count)") { status in
            guard !status.isRingChanging, status.agreesOnRing else { return false }
            let isCanceled = status.reports.allSatisfy { Int($0.replicas) != count }
            return isCanceled
                || status.reports.allSatisfy { report in
                    Transfer(report).partitionsLeft == 0
                        && report.ringOwners.allSatisfy { status.report(of: $0.record.node) != nil }
                }
        }
    }
}

extension ReplicasPlan {
    private var risks: [String] { self.staleReads + [self.space.warning].compactMap { $0 } }

    fileprivate func lines(note: String?) -> [String] {
        var table = TextTable(
            [.init("NODE")]
                + ["PARTITIONS", "AFTER", "TO FETCH", "TO FREE", "FREE AFTER"].map { .init($0, isNumber: true) })
        for share in self.shares {
            table.add([
                share.name, String(share.before), String(share.after), byteText(share.bytesFetched),
                byteText(share.bytesFreed), share.freeBytesAfter.map(byteText) ?? "-",
            ])
        }
        let (before, after) = (self.before, self.after)
        let spare = after.replicas - max(after.reads, after.writes)
        let strict = after.reads == after.writes ? "requests" : after.reads > after.writes ? "reads" : "writes"
        func change(_ name: String, _ old: Int, _ new: Int) -> String {
            old == new ? "\(name) stays at \(old)" : "\(name) changes from \(old) to \(new)"
        }
        let warnings: [String] = self.risks.map { "risk: \($0)" } + (note.map { ["note: \($0)"] } ?? [])
        return table.lines + [
            "\(byteText(self.bytes)) to move, in about \(Int(self.seconds.rounded(.up))) s",
            [
                change("N", before.replicas, after.replicas), change("R", before.reads, after.reads),
                change("W", before.writes, after.writes),
            ].joined(separator: ", "),
            after.replicas == 1
                ? "after the change, each key is stored on only one disk and is lost if that disk fails"
                : spare == 0
                    ? "after the change, \(strict) fail if one owner of the key is down "
                        + "and no fallback node is available"
                    : "after the change, \(spare) of the \(after.replicas) replicas of a key can be down",
        ] + warnings
    }

    fileprivate func json(note: String?) -> JSONText {
        func json(_ numbers: Numbers) -> JSONText {
            .object([
                ("n", .integer(Int64(numbers.replicas))), ("r", .integer(Int64(numbers.reads))),
                ("w", .integer(Int64(numbers.writes))),
            ])
        }
        let nodes = self.shares.map { share in
            JSONText.object([
                ("name", .text(share.name)), ("partitions", .integer(Int64(share.before))),
                ("partitions_after", .integer(Int64(share.after))), ("bytes_fetched", .unsigned(share.bytesFetched)),
                ("bytes_freed", .unsigned(share.bytesFreed)),
                ("disk_free_bytes_after", share.freeBytesAfter.map(JSONText.unsigned) ?? .null),
            ])
        }
        return .object([
            ("before", json(self.before)), ("after", json(self.after)), ("bytes", .unsigned(self.bytes)),
            ("seconds", .number(Duration.seconds(self.seconds).roundedSeconds)), ("nodes", .list(nodes)),
            ("risks", .list(self.risks.map(JSONText.text))), ("notes", JSONText(notes: note)),
        ])
    }
}
