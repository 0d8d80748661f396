import GyreBase
import GyreHistory

extension Schedule {
    /// Reads a schedule. It has the same limits as a scenario.
    ///
    /// - Throws: `ScenarioError` with the first line that is invalid.
    package init(parsing text: String) throws(ScenarioError) {
        self.init()
        let rows = text.split(separator: "\n", omittingEmptySubsequences: false)
        guard rows.count <= Scenario.linesMax else {
            throw ScenarioError(Scenario.linesMax + 1, "a schedule can have at most \(Scenario.linesMax) lines")
        }
        for (index, row) in rows.enumerated() {
            let words = row.prefix { $0 != "#" }.split(separator: " ").map(String.init)
            if words.isEmpty { continue }
            if words == ["nodes", "4"], self.steps.isEmpty {
                self.nodeCount = 4
            } else if words == ["collect"], self.steps.isEmpty {
                self.collectsTombstones = true
            } else {
                self.steps.append(try ScheduleLine(words: words, number: index + 1, nodeCount: self.nodeCount).step())
            }
        }
        guard self.steps.contains(where: { if case .send = $0 { true } else { false } }) else {
            throw ScenarioError(1, "a schedule must send at least one command")
        }
    }
}

/// The words of one step.
private struct ScheduleLine {
    let words: [String]
    let number: Int
    let nodeCount: Int

    func step() throws(ScenarioError) -> Schedule.Step {
        switch (self.words[0], self.words.count) {
        case ("send", 3...), ("ask", 3...):
            return .send(try self.request(), node: try self.node(self.words[1]), awaitsReply: self.words[0] == "ask")
        case ("hold", 3...): return .rule(try self.rule(.hold))
        case ("drop", 3...): return .rule(try self.rule(.drop))
        case ("pass", 3...): return .rule(try self.rule(.pass))
        case ("release", 3...): return .release(try self.rule(.pass))
        case ("run", 2): return .run(try self.span())
        case ("kill", 2): return .kill(try self.node(self.words[1]))
        case ("start", 2): return .start(try self.node(self.words[1]))
        case ("wipe", 2): return .wipe(try self.node(self.words[1]))
        case ("pause", 3): return .pause(try self.node(self.words[1]), try self.span())
        case ("skip", 3): return .skip(try self.node(self.words[1]), try self.span())
        case ("stall", 3): return .stall(try self.node(self.words[1]), try self.span())
        default: throw ScenarioError(self.number, "invalid step '\(self.words.joined(separator: " "))'")
        }
    }

    private func node(_ name: some StringProtocol) throws(ScenarioError) -> Int {
        guard let node = Schedule.nodeNames.prefix(self.nodeCount).firstIndex(of: String(name)) else {
            throw ScenarioError(self.number, "no node is named '\(name)'")
        }
        return node
    }

    private func span() throws(ScenarioError) -> TimeSpan {
        try ScenarioWords.span(self.words[self.words.count - 1], self.number)
    }

    private func rule(_ action: MessageRule.Action) throws(ScenarioError) -> MessageRule {
        var rule = MessageRule(action: action)
        for name in self.words[1].split(separator: ",") {
            if name == "all" {
                rule.kinds.formUnion(MessageKind.allCases)
            } else if let kind = MessageKind(rawValue: String(name)) {
                rule.kinds.insert(kind)
            } else {
                let known = MessageKind.allCases.map(\.rawValue).joined(separator: ", ")
                throw ScenarioError(self.number, "unknown message kind '\(name)'; expected all, or a list of: \(known)")
            }
        }
        for word in self.words.dropFirst(2) {
            let ends = word.split(omittingEmptySubsequences: false) { $0 == ">" || $0 == "-" }
            guard ends.count == 2 else {
                throw ScenarioError(self.number, "invalid link '\(word)'; expected a link such as a>b, a-b or a>*")
            }
            let from = ends[0] == "*" ? nil : try self.node(ends[0])
            let to = ends[1] == "*" ? nil : try self.node(ends[1])
            rule.links.append(MessageRule.Link(from: from, to: to))
            if word.contains("-") { rule.links.append(MessageRule.Link(from: to, to: from)) }
        }
        return rule
    }

    private func request() throws(ScenarioError) -> Schedule.Request {
        let words = self.words.dropFirst(2)
        if words == ["weak-put"] { return .weakPut }
        if words == ["touch"] { return .touch }
        var commands: [StrictCommand] = []
        for part in words.split(separator: "&") { commands.append(try self.command(Array(part))) }
        guard !commands.isEmpty else { throw ScenarioError(self.number, "the command is missing") }
        return .commands(commands)
    }

    private func command(_ words: [String]) throws(ScenarioError) -> StrictCommand {
        let line = words.joined(separator: " ")
        guard words.count >= 2, [Schedule.key, Schedule.otherKey].contains(words[1]), let action = Self.action(words)
        else {
            throw ScenarioError(
                self.number,
                "invalid command '\(line)'; expected GET, DEL, INCRBY or SET with a number, "
                    + "on the key \(Schedule.key) or \(Schedule.otherKey)")
        }
        return StrictCommand(meaning: HistoryCommand(words[1], action), line: line)
    }

    private static func action(_ words: [String]) -> HistoryCommand.Action? {
        if words.count == 2 { return ["GET": .get, "DEL": .delete][words[0]] }
        guard let number = Int32(words[2]), String(number) == words[2] else { return nil }
        switch (words[0], Array(words.dropFirst(3))) {
        case ("INCRBY", []): return .increment(by: Int(number))
        case ("SET", []): return .set(words[2])
        case ("SET", ["NX"]): return .setIfAbsent(words[2])
        case ("SET", ["XX"]): return .setIfPresent(words[2])
        default: return nil
        }
    }
}
