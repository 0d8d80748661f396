/// Prevents keys and values that look like options from being parsed as options. The argument lists do not include the
/// name of the program.
enum PlainWords {
    /// The options that only print the help or the version.
    private static let questions: Set<String> = [
        "-h", "--help", "-help", "--help-hidden", "-help-hidden", "--version", "--experimental-dump-help",
    ]

    /// Commands that take a key.
    private static let keyCommands: Set<String> = ["put", "get", "delete", "incr", "collection", "explain", "ring"]

    /// Rewrites the arguments so that ArgumentParser parses keys and values correctly. Encoded keys, as `gyre keys`
    /// prints them, are marked as positional.
    ///
    /// If a put has no other value, the word after its key is the value, unless that word is an option of `put`. In
    /// `put KEY WORD` with no further words, WORD is always the value.
    static func protected(_ arguments: [String]) -> [String] {
        guard let command = arguments.first, self.keyCommands.contains(command) else { return arguments }
        let line = CommandLineWords(arguments)
        let places = line.places(of: .argument).prefix { arguments[$0] != "--" }
        var words = arguments
        for place in places { words[place] = KeyText.marked(words[place]) }
        guard command == "put", let key = places.first, key + 1 < words.count else { return words }
        if key == 1, words.count == 3 { return [command, words[key], "--", arguments[key + 1]] }
        let hasValue =
            line.places(of: .argument).count > 1
            || line.places(of: .option).contains { words[$0].prefix { $0 != "=" } == "--file" }
        guard !hasValue, line.roles[key + 1] == .stray else { return words }
        let value = words.remove(at: key + 1)
        return words + ["--", value]
    }

    /// Whether the arguments only ask for the help or the version. A `-h` among other words might be data that a script
    /// passed, so it counts only where the command does not expect a key, value or name.
    static func askForHelp(_ arguments: [String]) -> Bool {
        let line = CommandLineWords(arguments)
        let rest = arguments.dropFirst(line.places(of: .command).count)
        if line.isGroup, let word = rest.first { return self.askGroupForHelp(word) }
        return line.places(of: .stray).contains { place in
            self.questions.contains(arguments[place])
                && (rest.count == 1 || line.places(of: .argument).count { $0 < place } >= line.argumentCount)
        }
    }

    /// Whether `word`, in the place of a command's name, asks for help, the version or shell completion.
    static func askGroupForHelp(_ word: String) -> Bool {
        word == "help" || self.questions.contains(word) || word.hasPrefix("--generate-completion-script")
            || word.hasPrefix("---")
    }

    /// Returns the word that ArgumentParser mistook for a request for help. This can be a word like `-the`, which is
    /// parsed as one flag per letter, including `-h`.
    static func mistaken(_ arguments: [String]) -> String? {
        arguments.prefix { $0 != "--" }.first { word in
            self.questions.contains(String(word.prefix { $0 != "=" })) || word.hasPrefix("--generate-completion-script")
                || word.hasPrefix("-") && !word.hasPrefix("--") && word.contains("h")
        }
    }
}
