import ArgumentParser

/// The words of a command line, told apart by what the help of its command lists: ArgumentParser keeps its own account of that to itself.
struct CommandLineWords {
    /// What a word is by its place.
    enum Role {
        /// The name of a command.
        case command
        /// An option or flag that the command has, help aside.
        case option
        /// The word behind an option that takes one.
        case optionValue
        /// A key, a value or a name; also `--` and all behind it.
        case argument
        /// It begins with a dash, and is none of these.
        case stray
    }

    /// One for each word.
    let roles: [Role]
    /// The names of the command's options and flags, with their dashes.
    let options: [String]
    /// How many arguments the command has; a list counts once.
    let argumentCount: Int
    /// Whether the command only has others below it.
    let isGroup: Bool
    /// Whether the group runs one of its commands when none is named.
    let hasDefaultCommand: Bool

    /// Looks at the arguments without the program's name.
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

    /// The places of the words that have `role`.
    func places(of role: Role) -> [Int] { self.roles.indices.filter { self.roles[$0] == role } }
}
