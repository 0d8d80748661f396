import GyreMessages
import NIOCore

/// The commands that ACL rules such as `-@dangerous +info` allow.
struct CommandRules: Sendable {
    /// Whether each command, or subcommand such as `client|kill`, is allowed. Empty if there are no rules. Never
    /// iterated.
    private var verdicts: [String: Bool] = [:]
    /// The commands and subcommands that a rule other than `+@all` allows.
    private var singledOut: Set<String> = []

    /// Applies the rules in order, so the last matching rule wins.
    init(_ rules: [String]) {
        guard !rules.isEmpty else { return }
        let named = rules.map { String($0.dropFirst()) }.filter { $0.contains("|") }
        for name in CommandTable.all.map(\.name) + CommandTable.subcommands + named {
            let last = rules.last { Self.names($0.dropFirst(), name) }
            self.verdicts[name] = last?.first != "-"
            if last?.first == "+", last != "+@all" { self.singledOut.insert(name) }
        }
    }

    /// Whether a rule, without its sign, applies to a command or subcommand.
    static func names(_ rule: Substring, _ name: String) -> Bool {
        guard rule.first == "@" else { return rule == name || rule == name.prefix { $0 != "|" } }
        return rule == "@all" || CommandTable.categories(of: name).contains { $0 == rule.dropFirst() }
    }

    /// Whether a command without subcommands may be run.
    func allows(_ name: String) -> Bool { self.verdicts[name] ?? true }

    /// Whether a rule other than `+@all` allows this call.
    func singlesOut(_ command: Command, _ arguments: Arguments) -> Bool {
        guard arguments.count > 1 else { return self.singledOut.contains(command.name) }
        let name = "\(command.name)|\(arguments.shown(1, UserRules.bytesMax).lowercased())"
        return self.singledOut.contains(self.verdicts[name] == nil ? command.name : name)
    }

    /// Whether a rule other than `+@all` allows some call of a command that subscribes to channels.
    var singlesOutSubscribing: Bool {
        self.singledOut.contains { name in Command.subscribing.contains { Self.names($0[...], name) } }
    }

    /// Returns the name of the command or subcommand if it is refused, and otherwise nil.
    func refused(_ command: Command, _ arguments: Arguments) -> String? {
        guard !self.verdicts.isEmpty else { return nil }
        if command.flags.contains(.container), arguments.count > 1 {
            let name = "\(command.name)|\(arguments.shown(1, 32).lowercased())"
            if let verdict = self.verdicts[name] { return verdict ? nil : name }
        }
        return self.allows(command.name) || self.allowsFirstArgument(command, arguments) ? nil : command.name
    }

    /// Whether a rule such as `+select|0` makes an exception for a command that is denied.
    private func allowsFirstArgument(_ command: Command, _ arguments: Arguments) -> Bool {
        guard arguments.count > 1, arguments[1].readableBytes <= UserRules.bytesMax,
            arguments[1].readableBytesView.allSatisfy({ $0 < 128 })
        else { return false }
        return self.verdicts["\(command.name)|\(String(buffer: arguments[1]).lowercased())"] ?? false
    }
}
