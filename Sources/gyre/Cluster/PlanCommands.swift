import ArgumentParser
import GyreClient
import GyreMessages
import GyreReports

/// Shows the data that a membership change would move and its risks, without applying it.
struct PlanCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "plan",
        abstract: "Preview a membership change: the data that would move, and the risks.",
        discussion: """
            This command changes nothing. It prints the command that applies the plan. Examples:

              gyre plan leave n3
              gyre plan leave n3 leave n4
              gyre plan replicas 3

            FREE AFTER is a node's free disk space after it has fetched its new partitions, and before it deletes \
            any. With --json, 'waiting_for' lists the nodes that are down and would block the change.
            """)

    @Argument(
        help: """
            One or more of 'join NAME', 'leave NAME' and 'remove NAME', or 'replicas N'. Omit them to show the \
            progress of the current change.
            """)
    var words: [String] = []
    @OptionGroup var cluster: ClusterOptions

    private func actions() throws -> [RingAction] {
        if let word = self.words.first, !["join", "leave", "remove"].contains(word) {
            throw CommandFailure(.usage, "unknown action '\(word)'; use join, leave, remove or replicas")
        }
        guard self.words.count.isMultiple(of: 2) else {
            throw CommandFailure(.usage, "each action needs a node name, for example: gyre plan leave n3")
        }
        return try stride(from: 0, to: self.words.count, by: 2).map { index in
            let text = "\(self.words[index]).\(self.words[index + 1])"
            guard let action = RingAction(text: text[...]) else {
                throw CommandFailure(
                    .usage,
                    "invalid action '\(self.words[index]) \(self.words[index + 1])': expected join, leave or "
                        + "remove, followed by a node name")
            }
            return action
        }
    }

    func run() async throws {
        try await self.cluster.withClient { client in
            if self.words.first == "replicas" {
                return try await ReplicasCommand.plan(self.words.dropFirst(), client, json: self.cluster.json)
            }
            let actions = try self.actions()
            if actions.isEmpty { return try await self.showProgress(client) }
            let plan = try await client.plan(actions)
            let note = try await client.strictnessNote()
            if self.cluster.json { return StandardStreams.writeLine(Self.json(plan, note: note).line) }
            for line in Self.lines(plan, note: note) { StandardStreams.writeLine(line) }
        }
    }

    private func showProgress(_ client: GyreClient) async throws {
        let status = try await client.gatherStatus()
        let progress = ChangeProgress(status, try await client.ringReport())
        let line = ([progress.line] + progress.obstacles).joined(separator: "; ")
        let note = StrictnessSummary(status).note
        if self.cluster.json {
            let fields: [(String, JSONText)] = [("progress", .text(line)), ("notes", JSONText(notes: note))]
            return StandardStreams.writeLine(JSONText.object(fields).line)
        }
        if let note { StandardStreams.writeLine("note: \(note)") }
        StandardStreams.writeLine(line)
    }

    private static func lines(_ plan: RingPlan, note: String?) -> [String] {
        var table = TextTable([
            .init("FROM"), .init("TO"), .init("PARTITIONS", isNumber: true), .init("BYTES", isNumber: true),
        ])
        for link in plan.links { table.add([link.from, link.to, String(link.partitions), byteText(link.bytes)]) }
        var shares = TextTable([
            .init("NODE"), .init("SHARE NOW", isNumber: true), .init("SHARE AFTER", isNumber: true),
            .init("FREE AFTER", isNumber: true),
        ])
        for share in plan.shares {
            let free = share.freeBytesAfter.map(byteText) ?? "-"
            shares.add([share.name, percentText(share.before), percentText(share.after), free])
        }
        let summary = [
            "\(byteText(plan.bytes)) to move, in about \(Int(plan.seconds.rounded(.up))) s",
            plan.awaited.isEmpty
                ? nil
                : "the change does not start until \(plan.awaited.joined(separator: ", ")) "
                    + "\(plan.awaited.count == 1 ? "is" : "are") back or removed",
            "partitions with fewer than \(countText(plan.replicas, "replica")): "
                + "\(plan.belowDuring) during the change, \(plan.belowAfter) after it",
            "partitions with two replicas in the same zone after the change: \(plan.zonesShared)",
            note.map { "note: \($0)" },
        ].compactMap { $0 }
        // The hash stays the last word, because scripts read it from there.
        var flag = plan.space.tooSmall.isEmpty || plan.onlyRemoves ? "" : "--ignore-space "
        if plan.risk.mayLoseWrites { flag += "--force " }
        return table.lines + [""] + shares.lines + [shareLegend, ""] + summary + plan.warnings.map { "warning: \($0)" }
            + ["to apply this plan, run: gyre commit \(flag)\(plan.hash)"]
    }

    private static func json(_ plan: RingPlan, note: String?) -> JSONText {
        let shares = plan.shares.map { share in
            JSONText.object([
                ("name", .text(share.name)), ("share", .number(share.before)), ("share_after", .number(share.after)),
                ("disk_free_bytes_after", share.freeBytesAfter.map(JSONText.unsigned) ?? .null),
            ])
        }
        return .object([
            ("hash", .text(plan.hash)), ("version", .unsigned(plan.version)), ("bytes", .unsigned(plan.bytes)),
            ("partitions", .integer(Int64(plan.partitions))),
            ("seconds", .number(Duration.seconds(plan.seconds).roundedSeconds)),
            ("below_n_during", .integer(Int64(plan.belowDuring))), ("below_n_after", .integer(Int64(plan.belowAfter))),
            ("zones_shared_after", .integer(Int64(plan.zonesShared))), ("nodes", .list(shares)),
            ("notes", JSONText(notes: note)), ("waiting_for", .list(plan.awaited.map(JSONText.text))),
            ("partitions_at_risk", .integer(Int64(plan.risk.partitions))),
            ("warnings", .list(plan.warnings.map(JSONText.text))),
            (
                "links",
                .list(
                    plan.links.map { link in
                        .object([
                            ("from", .text(link.from)), ("to", .text(link.to)),
                            ("partitions", .integer(Int64(link.partitions))), ("bytes", .unsigned(link.bytes)),
                        ])
                    })
            ),
        ])
    }
}

extension RingPlan {
    fileprivate var warnings: [String] {
        var warnings = [self.space.warning, self.risk.warning, self.unevenShares.text].compactMap { $0 }
        if !self.awaited.isEmpty, let removal = self.actions.first(where: { $0 == .remove($0.name) }) {
            warnings.append(
                "to copy the data of \(removal.name) while another node is down, start a new node with --hold and run "
                    + "'gyre replace \(removal.name) --with NEW' instead, which is not possible after the removal")
        }
        return warnings
    }
}

/// Applies a plan.
struct CommitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "commit", abstract: "Apply a plan from 'gyre plan', unless the ring has changed since.")

    @Argument(help: "The plan hash from the last line of 'gyre plan'.") var hash: String
    @Flag(help: "Proceed even if W or more nodes are lost, or no majority of the nodes can be reached.")
    var force = false
    @OptionGroup var space: SpaceFlag
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let plan = try await client.plan(hash: self.hash)
            if !plan.onlyRemoves { try self.space.check(plan.space) }
            let removed = try await client.commit(plan, isForced: self.force)
            warn(of: [plan.onlyRemoves ? plan.space.warning : nil, plan.risk.warning])
            if !removed.isEmpty { try await RemovalWaiter(client: client, removed: removed).wait() }
            StandardStreams.writeLine(
                self.cluster.json
                    ? JSONText.object([("hash", .text(self.hash)), ("done", .bool(false))]).line
                    : "the change has started; follow the progress with: gyre status")
        }
    }
}
