/// Keeps words that only look like options from being taken for them. Pure functions on the arguments without the program's name.
enum PlainWords {
    /// Words by which somebody asks for help or the version, and for nothing to be done.
    private static let questions: Set<String> = [
        "-h", "--help", "-help", "--help-hidden", "-help-hidden", "--version", "--experimental-dump-help",
    ]

    /// Commands that take a key.
    private static let keyCommands: Set<String> = ["put", "get", "delete", "incr", "collection", "explain", "ring"]

    /// The arguments as they are to be read. The word behind the key of a put that has no other value is its value, unless it is an option
    /// of put; then, too, if there is no other word. A key may stand as `gyre keys` prints it.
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

    /// Whether doing nothing but printing is what was asked for. A `-h` among other words may as well be what a script's variable held: it
    /// counts only where the command has no place for a key, a value or a name.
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

    /// The word that was taken for a question: one of them, or one like `-the`, which is read as one flag for each letter, `-h` among them.
    static func mistaken(_ arguments: [String]) -> String? {
        arguments.prefix { $0 != "--" }.first { word in
            self.questions.contains(String(word.prefix { $0 != "=" })) || word.hasPrefix("--generate-completion-script")
                || word.hasPrefix("-") && !word.hasPrefix("--") && word.contains("h")
        }
    }
}
