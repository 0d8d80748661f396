import ArgumentParser

/// Connection and output options that come before the name of a command, as in `gyre --node HOST get KEY`.
///
/// They are set aside while the other words are interpreted, so they never change what counts as a key or a value.
struct LeadingOptions {
    /// The command line without these options.
    let rest: [String]
    /// The options and their values, in the order in which they were typed.
    private let words: [String]
    private let names: [String]

    /// The options of `ClusterOptions`. They are parsed from its help text, which is slow, so only on first use.
    private static let allowed = HelpEntries(ClusterOptions.self)

    /// Splits the arguments, which do not include the name of the program.
    ///
    /// - Throws: `CommandFailure` if an option has no value, or if it is not allowed before a command.
    init(_ arguments: [String]) throws(CommandFailure) {
        var path: [String] = []
        var words: [String] = []
        var names: [String] = []
        var remaining = arguments[...]
        var group = Gyre.configuration
        while !group.subcommands.isEmpty {
            var after = remaining
            let found = try Self.removeOptions(from: &after)
            let next = group.subcommands.first { $0.configuration.commandName == after.first }
            // In `gyre settings --node HOST slow`, the option already follows its command, the default subcommand.
            if next == nil, group.defaultSubcommand != nil { break }
            words += remaining.dropLast(after.count)
            names += found
            remaining = after
            guard let next else {
                try Self.rejectOption(remaining.first, after: path)
                break
            }
            path.append(remaining.removeFirst())
            group = next.configuration
        }
        self.rest = path + remaining
        self.words = words
        self.names = names
    }

    /// Returns `arguments` with the options directly after the name of the command.
    ///
    /// - Throws: `CommandFailure` if the command does not have one of the options.
    func inserted(into arguments: [String]) throws(CommandFailure) -> [String] {
        guard !self.words.isEmpty else { return arguments }
        let line = CommandLineWords(arguments)
        // A group only prints its help, for which the options do not matter.
        if line.isGroup, !line.hasDefaultCommand || PlainWords.askForHelp(arguments) { return arguments }
        let path = arguments.prefix(line.places(of: .command).count)
        if !line.isGroup, let name = self.names.first(where: { !line.options.contains($0) }) {
            if PlainWords.askForHelp(arguments) { return arguments }
            let command = path.joined(separator: " ")
            throw CommandFailure(
                .usage, "'gyre \(command)' does not accept \(name); run 'gyre help \(command)' to list its options")
        }
        return Array(path) + self.words + arguments.dropFirst(path.count)
    }

    /// Removes the allowed options and their values from the front of `words`, and returns the names of the options.
    private static func removeOptions(from words: inout ArraySlice<String>) throws(CommandFailure) -> [String] {
        var names: [String] = []
        while let word = words.first, word.hasPrefix("--"), !PlainWords.askGroupForHelp(word) {
            let name = String(word.prefix { $0 != "=" })
            guard self.allowed.options.contains(name) else { break }
            names.append(name)
            words.removeFirst()
            guard self.allowed.optionsWithValue.contains(word) else { continue }
            guard let value = words.popFirst(), value == "-" || !value.hasPrefix("-") else {
                throw CommandFailure(.usage, "\(name) requires a value")
            }
        }
        return names
    }

    /// Throws if `word`, which is in the place of a command's name, is an option other than a request for help.
    private static func rejectOption(_ word: String?, after path: [String]) throws(CommandFailure) {
        guard let word, word.hasPrefix("-"), !PlainWords.askGroupForHelp(word) else { return }
        let name = String(word.prefix { $0 != "=" })
        if let meant = CommandWords.option(like: name, among: self.allowed.options + ["--version"]) {
            throw CommandFailure(.usage, "unknown option '\(name)'; did you mean '\(meant)'?")
        }
        let example = (["gyre"] + path + ["SUBCOMMAND", name]).joined(separator: " ")
        throw CommandFailure(
            .usage,
            "'\(name)' is not a connection or output option, so it cannot come before the subcommand; use '\(example)'")
    }
}
