import ArgumentParser
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports

/// Prints the outcome of a membership request as text or JSON.
private func announce(_ text: String, json: Bool, _ fields: [(String, JSONText)]) {
    if json { StandardStreams.writeLine(JSONText.object(fields).line) } else { StandardStreams.writeLine(text) }
}

/// Prints the outcome of a removal or replacement, including any partitions that were lost with the node.
private func announce(
    _ text: String, lost: LastCopies?, risk: RemovalRisk, json: Bool, _ fields: [(String, JSONText)]
) {
    announce(
        text + (lost.map { "; \($0.outcome)" } ?? ""), json: json,
        fields + [
            ("partitions_lost", .integer(Int64(lost?.partitions ?? 0))),
            ("partitions_at_risk", .integer(Int64(risk.partitions))),
        ])
}

/// Lists the joining nodes, or admits a node that is waiting to join.
struct JoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract:
            "List joining nodes, or admit a node that was started with --hold.",
        discussion: """
            A new node normally joins automatically when you start it with 'gyre serve --name NAME --data DIR \
            --listen HOST:PORT --seed HOST:PORT'. A node started with --hold waits until you run 'gyre join NAME' or \
            'gyre replace OLD --with NAME'.
            """)

    @Argument(help: "Name or node ID of the waiting node. Omit it to list the joining nodes.") var name: String?
    @Flag(help: "Wait until the node has received its share of the data.") var wait = false
    @OptionGroup var space: SpaceFlag
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            if let name = self.name {
                if try await Self.hasJoined(name, client) {
                    return announce(
                        "\(name) has already joined", json: self.cluster.json,
                        [("node", .text(name)), ("done", .bool(true))])
                }
                let record = try await client.member(name)
                if record.isHeld { try self.space.check(try await client.rings().space(adding: [record])) }
                try await client.change(.join(name))
                if self.wait {
                    var waiter = ChangeWaiter(client: client, isQuiet: self.cluster.json)
                    waiter.isCanceled = {
                        $0.ownRecord(of: $0.successor(of: record.node)).map { $0.isHeld && $0.state == .joining }
                            ?? false
                    }
                    try await waiter.wait("join \(name)") { status in
                        status.members.first { $0.node == status.successor(of: record.node) }?.state == .normal
                    }
                }
                return announce(
                    self.wait ? "\(name) has joined" : "\(name) is joining", json: self.cluster.json,
                    [("node", .text(name)), ("done", .bool(self.wait))])
            }
            let status = try await client.gatherStatus()
            let joining = status.members.filter { $0.state == .joining }.map(\.name).sorted()
            if self.cluster.json {
                return announce("", json: true, [("joining", .list(joining.map(JSONText.text)))])
            }
            StandardStreams.writeLine(
                joining.isEmpty ? "no node is joining" : "joining: \(joining.joined(separator: " "))")
            for record in status.members where record.state == .joining && record.isHeld {
                StandardStreams.writeLine(
                    "\(record.name) is on hold; admit it with: gyre join \(record.node)")
            }
            let seed = status.members.first { $0.state == .normal && $0.liveness != .dead }?.address.description
            StandardStreams.writeLine(
                "to add a node, run: gyre serve --name NAME --data DIR --listen HOST:PORT --seed \(seed ?? "HOST:PORT")"
            )
        }
    }

    /// Whether the node already owns partitions and no ring change is in progress.
    private static func hasJoined(_ name: String, _ client: GyreClient) async throws -> Bool {
        let member = try await client.member(name)
        guard member.state == .normal, !(try await client.ringReport().isChanging) else { return false }
        let status = try await client.gatherStatus()
        return !status.isRingChanging
            && status.reports.contains { $0.members.contains { $0.record.node == member.node && $0.ownedSlots > 0 } }
    }
}

/// Decommissions a node, which hands over its data and then stops.
struct LeaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "leave", abstract: "Decommission a running node: move its data to other nodes and stop it.")

    @Argument(help: "Name or node ID of the node.") var name: String
    @Flag(help: "Show progress and wait until the node has left.") var wait = false
    @Flag(help: "Proceed even if fewer than N nodes would remain, or no majority of the nodes can be reached.")
    var force = false
    @OptionGroup var space: SpaceFlag
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let record = try await client.member(self.name)
            let node = record.node
            if record.state == .normal, record.liveness != .dead {
                try self.space.check(try await client.rings().space(removing: [node]))
            }
            try await client.change(.leave(self.name), isForced: self.force)
            if self.wait {
                var waiter = ChangeWaiter(client: client, isQuiet: self.cluster.json)
                waiter.isCanceled = { status in
                    // A node that has just begun a rebuild may not know yet that it was leaving.
                    let current = status.successor(of: node)
                    return status.ownRecord(of: current)?.state == .normal
                        && !status.shortfall(of: current).contains(.rebuilding)
                }
                try await waiter.wait("leave \(self.name)") { status in
                    status.members.first { $0.node == status.successor(of: node) }?.state == .removed
                }
            }
            announce(
                self.wait ? "\(self.name) has left" : "\(self.name) is leaving; follow the progress with: gyre status",
                json: self.cluster.json, [("node", .text(self.name)), ("done", .bool(self.wait))])
        }
    }
}

/// Removes dead nodes permanently.
struct RemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Permanently remove nodes that are down, and rebuild their replicas elsewhere.",
        discussion: """
            Data that exists only on the removed nodes is lost. If they have the last copies of entire partitions, \
            the command reports how many and requires --force. All nodes are checked before any is removed.

            Nothing is rebuilt while another node is down. The command names such nodes. Start them, or remove \
            them too. If that node will be back later, use 'gyre replace' instead, which copies the data at once. \
            This is no longer possible after a removal.

            An acknowledged write may exist on only W nodes. Removing W or more nodes therefore requires --force, \
            and earlier ones count until their replicas are rebuilt. With --json, 'partitions_at_risk' is then not 0. \
            The command also requires --force unless more than half of the nodes can be reached.

            For a node that is still running, use 'gyre leave', which moves its data first. A removed node cannot \
            rejoin with its old data. To use the machine again, start it with an empty data directory.

            With --json, 'partitions_lacking_replicas' counts the partitions with fewer than N complete replicas on \
            running nodes, and 'rebuild_waiting_for' names the nodes that block the rebuild. Both are null if the \
            status could not be read.
            """)

    @Argument(help: ArgumentHelp("Names or node IDs of the nodes.", valueName: "name")) var names: [String]
    @Flag(help: "Wait until the replicas have been rebuilt on other nodes.") var wait = false
    @Flag(
        help: """
            Proceed even if a node is not known to be down, a last copy or W nodes are lost, no majority of the \
            nodes can be reached, or fewer than N nodes would remain.
            """)
    var force = false
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let skipped = try await client.removedAlready(among: self.names)
            // If no other name remains, looking one up reports the earlier removal as an error.
            let names = skipped.count == self.names.count ? self.names : self.names.filter { !skipped.contains($0) }
            var nodes: Set<NodeID> = []
            for name in names { nodes.insert(try await client.member(name).node) }
            let space = try await client.rings().space(removing: nodes.sorted())
            let (lost, risk) = try await client.remove(names, isForced: self.force)
            warn(of: skipped.map { "\($0) was already removed" } + [risk.warning, space.warning])
            try await RemovalWaiter(client: client, removed: nodes).wait()
            var text = RebuildSummary.removal(of: names)
            var rebuild = await Self.rebuild(client)
            if rebuild?.obstacle != nil {
                StandardStreams.writeError(
                    "note: if another node is permanently lost, prefer 'gyre replace' for it, which copies its data "
                        + "even while other nodes are down")
            }
            if self.wait {
                if let obstacle = rebuild?.obstacle { StandardStreams.writeError("\(text), but \(obstacle)") }
                try await self.waitForRebuild(of: nodes, client)
                rebuild = await Self.rebuild(client)
                if lost == nil, let rebuild { text += rebuild.outcome(ofRemoving: nodes.count) }
            } else if let obstacle = rebuild?.obstacle {
                text += ", but \(obstacle)"
            }
            let fields: [(String, JSONText)] = [
                ("node", .text(names[0])), ("nodes", .list(names.map(JSONText.text))),
                ("done", .bool(self.wait)),
            ]
            announce(
                text, lost: lost, risk: risk, json: self.cluster.json,
                fields + (rebuild?.fields ?? RebuildSummary.unknownFields))
        }
    }

    /// Returns the state of the rebuild. On failure, warns and returns nil, because the removal itself has succeeded.
    private static func rebuild(_ client: GyreClient) async -> RebuildSummary? {
        do throws(GyreError) {
            return RebuildSummary(try await client.gatherStatus(), try await client.ringReport())
        } catch {
            StandardStreams.writeError("gyre: cannot check the rebuild (\(error.message)); run 'gyre status'")
            return nil
        }
    }

    private func waitForRebuild(of nodes: Set<NodeID>, _ client: GyreClient) async throws {
        let waiter = ChangeWaiter(client: client, isQuiet: self.cluster.json)
        try await waiter.wait("remove \(self.names.joined(separator: " "))") { status in
            !status.reports.flatMap(\.members).contains { nodes.contains($0.record.node) && $0.ownedSlots > 0 }
        }
    }
}

/// Replaces a node with a new one.
struct ReplaceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace",
        abstract: "Replace a node with a new one that takes over the same partitions.",
        discussion: """
            Start the new node with --hold, so that it does not join automatically. No data \
            moves between the other nodes.

            If the old node is down, it is removed permanently and the new node copies the data from the other \
            replicas. If the old node is running, it hands over its data and stops.

            If another node is down too, the new node copies the data from the running replicas at once. The \
            replacement is complete when the other node is back, replaced or removed. This needs more than half of \
            the nodes to be up. If the old node returns first, it keeps its position.
            """)

    @Argument(help: "Name or node ID of the node to replace.") var old: String
    @Option(name: .customLong("with"), help: "Name or node ID of the new node.") var new: String
    @Flag(help: "Wait until the replacement is complete.") var wait = false
    @Flag(help: "Proceed even if a last copy or W nodes are lost, or no majority of the nodes can be reached.")
    var force = false
    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        try await self.cluster.withClient { client in
            let oldRecord = try await client.member(self.old)
            let old = oldRecord.node
            let new = try await client.member(self.new).node
            let replacement = try await client.replace(self.old, with: self.new, isForced: self.force)
            warn(of: [replacement.risk.warning, replacement.space.warning])
            if oldRecord.liveness == .dead, !replacement.isTakeover {
                try await RemovalWaiter(client: client, removed: [old]).wait()
            }
            if self.wait {
                var waiter = ChangeWaiter(client: client, isQuiet: self.cluster.json)
                waiter.isCanceled = { $0.ownRecord(of: new).map { $0.isHeld && $0.state == .joining } ?? false }
                try await waiter.wait("replace \(self.old)") {
                    status in
                    status.members.first { $0.node == old }?.state == .removed
                        && status.members.first { $0.node == status.successor(of: new) }?.state == .normal
                }
            }
            announce(
                self.wait
                    ? "\(self.new) has replaced \(self.old)" : "\(self.new) is replacing \(self.old)",
                lost: replacement.lost, risk: replacement.risk, json: self.cluster.json,
                [("old", .text(self.old)), ("new", .text(self.new)), ("done", .bool(self.wait))])
        }
    }
}
