import ArgumentParser
import GyreAdmin
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreReports
import GyreServer
import Logging
import NIOCore

/// Shows the settings of the running nodes, and changes them at run time.
struct SettingsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "settings",
        abstract: "Show node settings, or change them at run time.",
        discussion: """
            Examples:

              gyre settings
              gyre settings set log-level=debug --on n1
              gyre settings reset
            """,
        subcommands: [Show.self, Change.self, Reset.self], defaultSubcommand: Show.self
    )

    /// Shows the value and origin of each setting.
    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show the value and origin of each setting.")

        @OptionGroup var chosen: ChosenNodes
        @Argument(help: "Settings to show. Default: all.") var names: [String] = []
        @OptionGroup var cluster: ClusterOptions

        func validate() throws {
            let known = ServeSettings.names.union(["config", "hold"]).union(ServeSettings.aliases.keys)
            guard let name = self.names.first(where: { !known.contains($0) }) else { return }
            throw SettingsCommand.unknown(name)
        }

        func run() async throws {
            let names = self.names.map { ServeSettings.aliases[$0] ?? $0 }
            try await self.chosen.show(SettingsQuestion(), only: names.isEmpty ? nil : names, self.cluster)
        }
    }

    /// Changes settings until the node restarts.
    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Change settings on running nodes until they restart.",
            discussion: """
                These settings can be changed:

                  log-level     trace, debug, info, notice, warning, error or critical
                  slow          threshold for logging slow requests, or off
                  pace          speed of repairs, transfers and hinted handoff, 1% to 1000%
                  anti-entropy  interval between comparisons of replicas, or off
                  scrub         duration of one pass that checks all data for corruption
                  hold-format   on to keep a rollback possible, off to finish an upgrade

                To make a change permanent, also add it to the node's configuration.
                """)

        @OptionGroup var chosen: ChosenNodes
        @Argument(
            help: ArgumentHelp("Settings and their new values, such as slow=50ms pace=20%.", valueName: "setting=value")
        )
        var assignments: [String]
        @OptionGroup var cluster: ClusterOptions

        func validate() throws {
            do { try SettingsInForce.check(SettingsChange(self.assignments.map(SettingsCommand.item))) } catch let error
                as ServerError
            {
                throw ValidationError("\(error)")
            }
        }

        func run() async throws {
            try await self.chosen.change(self.assignments.map(SettingsCommand.item), self.cluster)
        }
    }

    /// Restores the values that the nodes were started with.
    struct Reset: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "reset", abstract: "Restore the values that the nodes were started with.")

        @OptionGroup var chosen: ChosenNodes
        @Argument(help: "Settings to reset. Default: all except hold-format.") var names: [String] = []
        @OptionGroup var cluster: ClusterOptions

        func validate() throws { _ = try self.names.map(SettingsCommand.changeable) }

        func run() async throws {
            let given = try self.names.map(SettingsCommand.changeable)
            // A reset without names skips hold-format, because turning it off cannot be undone.
            let names = SettingsChange.Name.allCases.filter { given.isEmpty ? $0 != .holdFormat : given.contains($0) }
            try await self.chosen.change(names.map { SettingsChange.Item($0, .atStart) }, self.cluster)
        }
    }

    private static func unknown(_ name: String) -> ValidationError {
        let meant = Spelling.nearest(name, among: ServeSettings.names.sorted()).map { "; did you mean '\($0)'?" }
        return ValidationError("unknown setting '\(name)'\(meant ?? "")")
    }

    private static func changeable(_ name: String) throws -> SettingsChange.Name {
        if let known = SettingsChange.Name(rawValue: name) { return known }
        guard ServeSettings.names.contains(ServeSettings.aliases[name] ?? name) else { throw Self.unknown(name) }
        let names = SettingsChange.Name.allCases.map(\.rawValue).joined(separator: ", ")
        throw ValidationError(
            "\(name) cannot be changed with this command; the settings that can be changed are \(names)")
    }

    /// Parses `NAME=VALUE`. The value has the same syntax as for `gyre serve`.
    private static func item(_ assignment: String) throws -> SettingsChange.Item {
        let parts = assignment.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2 else { throw ValidationError("expected SETTING=VALUE, not '\(assignment)'") }
        let name = try Self.changeable(parts[0])
        return SettingsChange.Item(name, try Self.value(parts[1], of: name))
    }

    private static func value(_ text: String, of name: SettingsChange.Name) throws -> SettingsChange.Value {
        switch name {
        case .pace: return .percent(try ServerOptions.pace(in: text))
        case .holdFormat:
            guard let isOn = SwitchText.value(text) else {
                throw ValidationError("hold-format must be on or off, not '\(text)'")
            }
            return isOn ? .on : .off
        case .logLevel:
            guard let level = Logger.Level(typed: text) else {
                throw ValidationError("log-level must be \(Logger.Level.choices), not '\(text)'")
            }
            return .level(level.rawValue)
        case .antiEntropy, .scrub, .slow:
            if SwitchText.isNone(text) { return .off }
            guard let time = TimeText(argument: text) else {
                throw ValidationError("\(name.rawValue) must be a duration such as 10m, not '\(text)'")
            }
            return .nanoseconds(TimeAmount(time.duration).nanoseconds)
        }
    }
}

/// The nodes that a settings command applies to.
struct ChosenNodes: ParsableArguments {
    @Option(
        name: .customLong("on"),
        help: ArgumentHelp(
            "Apply only to the node with this name or node ID. Can be repeated. Default: all nodes.", valueName: "name")
    )
    var names: [String] = []

    fileprivate func change(_ items: [SettingsChange.Item], _ cluster: ClusterOptions) async throws {
        try await self.show(SettingsChange(items), only: items.map(\.name.rawValue), cluster)
    }

    /// Sends `question` to the chosen nodes and prints the settings that they return. Fails if any node returns none.
    fileprivate func show<Asked: Question>(
        _ question: Asked, only settings: [String]?, _ cluster: ClusterOptions
    ) async throws where Asked.Answer == SettingsQuestion.Answer {
        try await cluster.withClient { client in
            let answers = try await self.ask(question, client, timeout: cluster.timeout.duration)
            let summary = SettingsSummary(answers, only: settings.map { Set($0) })
            var table = TextTable([.init("SETTING"), .init("ORIGIN"), .init("NODES"), .init("VALUE")])
            for row in summary.rows {
                let isAll = self.names.isEmpty && row.nodes.count == answers.count
                let nodes = isAll ? "all" : row.nodes.joined(separator: ",")
                table.add([row.setting.name, row.setting.origin.rawValue, nodes, row.setting.value ?? "-"])
            }
            let lines = cluster.json ? [summary.json.line] : summary.rows.isEmpty ? [] : table.lines
            for line in lines { StandardStreams.writeLine(line) }
            if Self.tellOfSilent(answers, isChange: question is SettingsChange) { throw ExitCode.quorumMissed }
        }
    }

    private func ask<Asked: Question>(
        _ question: Asked, _ client: GyreClient, timeout: Duration
    ) async throws -> [MemberAnswer<Asked.Answer>] {
        guard !self.names.isEmpty else { return try await client.inquire(question, timeout: timeout) }
        let report = try await client.freshReport(until: .now() + client.amount(timeout))
        let members = report.members.map(\.record).filter { $0.state != .removed }.sorted { $0.name < $1.name }
        func isCalled(_ member: MemberRecord, _ name: String) -> Bool {
            member.name == name || member.node.description == name
        }
        if let name = self.names.first(where: { name in !members.contains { isCalled($0, name) } }) {
            let known = members.map(\.name).joined(separator: ", ")
            throw CommandFailure(.usage, "no member is named '\(name)'; the members are \(known)")
        }
        var answers: [MemberAnswer<Asked.Answer>] = []
        for member in members where self.names.contains(where: { isCalled(member, $0) }) {
            answers.append(await client.inquire(question, of: member, timeout: timeout))
            // Throw a denial only from the first node. Later, the summary must show which nodes have applied the
            // change.
            if answers.count == 1, case .failure(let error) = answers[0].result, error.isDenied { throw error }
        }
        return answers
    }

    /// Prints each node that did not return an answer, with the cause. Returns whether there was any such node.
    static func tellOfSilent<Answer>(_ answers: [MemberAnswer<Answer>], isChange: Bool = false) -> Bool {
        var isAny = false
        for answer in answers {
            guard case .failure(let error) = answer.result else { continue }
            isAny = true
            let outcome = isChange ? " and may still have the previous settings" : ""
            let cause =
                error.code == .badRequest
                ? "rejected the request: \(error.message)" : "did not respond\(outcome); run 'gyre status' for details"
            StandardStreams.writeError("gyre: \(answer.member.name) \(cause)")
        }
        return isAny
    }
}
