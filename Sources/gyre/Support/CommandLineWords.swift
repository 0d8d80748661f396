import ArgumentParser

/// Classifies the words of a command line. It uses the command's help text, because ArgumentParser does not expose its
/// own list of options.
struct CommandLineWords {
    /// The role of a word in the command line.
    enum Role {
        /// The name of a command.
        case command
        /// An option or flag of the command, other than `--help` and `--version`.
        case option
        /// The value that follows an option.
        case optionValue
        /// A key, value or name. This includes `--` and every word after it.
        case argument
        /// Any other word that begins with a dash.
        case stray
    }

    /// The role of each word.
    let roles: [Role]
    /// The names of the command's options and flags, with their dashes.
    let options: [String]
    /// The number of positional arguments that the command takes. A list counts as one.
    let argumentCount: Int
    /// Whether the command is a group of subcommands.
    let isGroup: Bool
    /// Whether the group runs one of its commands when none is named.
    let hasDefaultCommand: Bool

    /// Classifies the arguments, which do not include the name of the program.
    init(_ words: [String]) {
        var command: any ParsableCommand.Type = Gyre.self
        var roles: [Role] = []
        for word in words {
            guard let next = command.configuration.subcommands.first(where: { $0.configuration.commandName == word })
            else { break }
            command = next
            roles.append(.command)
        }
        let entries = HelpEntries(command)
        self.options = entries.options
        self.argumentCount = entries.argumentCount
        self.isGroup = !command.configuration.subcommands.isEmpty
        self.hasDefaultCommand = command.configuration.defaultSubcommand != nil
        var (wantsValue, isEnded) = (false, false)
        for word in words.dropFirst(roles.count) {
            let name = String(word.prefix { $0 != "=" })
            if word == "--" { isEnded = true }
            if wantsValue, !isEnded {
                roles.append(.optionValue)
            } else if isEnded || word == "-" || !word.hasPrefix("-") || KeyText.isEncoded(word) {
                roles.append(.argument)
            } else {
                roles.append(self.options.contains(name) && !["--help", "--version"].contains(name) ? .option : .stray)
            }
            wantsValue = roles.last == .option && entries.optionsWithValue.contains(word)
        }
        self.roles = roles
    }

    /// The indices of the words that have `role`.
    func places(of role: Role) -> [Int] { self.roles.indices.filter { self.roles[$0] == role } }
}
