import NIOCore

/// The position of a command or subcommand in the statistics.
public struct CommandRow: Equatable, Sendable {
    let index: Int

    /// The subcommands that are counted separately. Any other subcommand is counted under the name of its command, so
    /// that clients cannot add rows.
    static func subcommands(of name: String) -> [Substring] { Subcommand.all(of: name).map { $0.name[...] } }

    /// The name of each row, such as `get` or `config|get`.
    static let names = CommandTable.all.flatMap { command in
        [command.name] + Self.subcommands(of: command.name).map { "\(command.name)|\($0)" }
    }

    /// Gives each command its row. The rows of its subcommands follow that row.
    static func assign(to commands: [Command]) -> [Command] {
        var next = 0
        for command in commands {
            command.row = CommandRow(index: next)
            next += 1 + command.countedSubcommands.count
        }
        return commands
    }
}

extension Command {
    /// The row in which a call with these arguments is counted.
    func row(for arguments: Arguments) -> CommandRow {
        guard self.flags.contains(.container), let subcommand = arguments.keyword(1),
            let offset = self.countedSubcommands.firstIndex(of: subcommand)
        else { return self.row }
        return CommandRow(index: self.row.index + 1 + offset)
    }
}
