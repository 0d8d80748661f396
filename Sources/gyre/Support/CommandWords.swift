import ArgumentParser

/// Resolves command names. Another store's name for the same command, such as `del`, is accepted as an alias. A
/// mistyped name, or another store's command that has no exact equivalent, gives an error with a suggestion.
enum CommandWords {
    /// Aliases, mapped to the commands that they stand for.
    private static let same = [
        "set": "put", "del": "delete", "rm": "delete", "ls": "keys", "list": "keys", "members": "status",
        "nodes": "status", "version": "--version", "bucket ls": "list", "bucket get": "show",
        "bucket flush": "clear", "bucket empty": "clear",
    ]

    /// Commands of other stores, mapped to the closest equivalent in Gyre.
    private static let similar = [
        "cat": "'gyre get KEY', with --raw to print only the bytes of the value",
        "scan": "'gyre keys', with --limit and --cursor for paging", "find": "'gyre keys --prefix TEXT'",
        "exists": "'gyre get KEY --head'", "stat": "'gyre get KEY --head' for a key or 'gyre status' for the cluster",
        "ttl": "'gyre get KEY --head'", "expire": "'gyre put KEY VALUE --ttl TIME'",
        "setnx": "'gyre put KEY VALUE --if-absent'", "mget": "'gyre get' once for each key",
        "mset": "'gyre put' once for each key", "info": "'gyre status'", "cluster": "'gyre status'",
        "health": "'gyre status --check'", "ping": "'gyre status --check'",
        "monitor": "'gyre status --watch'", "buckets": "'gyre bucket list'",
        "config": "'gyre settings' for running nodes or 'gyre serve --check' to validate a configuration",
        "start": "'gyre serve --name NAME --data DIR'", "server": "'gyre serve --name NAME --data DIR'",
        "run": "'gyre serve --name NAME --data DIR'", "stop": "'kill PID' to send SIGTERM to the node's process",
        "add": "'gyre serve --name NAME --data DIR --listen HOST:PORT --seed HOST:PORT' to start a node that joins"
            + " automatically",
        "benchmark": "'gyre bench'", "clear": "'gyre bucket clear BUCKET'", "flush": "'gyre bucket clear BUCKET'",
        "bucket delete": "'gyre bucket clear BUCKET' to delete all keys in a bucket",
    ]

    /// Returns the arguments with aliases replaced by Gyre's command names.
    ///
    /// - Throws: `CommandFailure` with a suggestion if the command is unknown.
    static func resolved(_ arguments: [String]) throws(CommandFailure) -> [String] {
        var words = arguments
        var command: any ParsableCommand.Type = Gyre.self
        var path = ""
        let isHelp = words.first == "help"
        for index in words.indices.dropFirst(isHelp ? 1 : 0) {
            let commands = command.configuration.subcommands
            guard !commands.isEmpty, !words[index].hasPrefix("-"), words[index] != "help" else { break }
            words[index] = Self.same[path + words[index]] ?? words[index]
            guard let found = commands.first(where: { $0.configuration.commandName == words[index] }) else {
                // ArgumentParser handles options and 'gyre help WORD' itself, by showing all commands.
                guard !isHelp, !words[index].hasPrefix("-") else { break }
                throw self.failure(path, words[index], commands.compactMap { $0.configuration.commandName })
            }
            path += words[index] + " "
            command = found
        }
        return words
    }

    private static func failure(_ path: String, _ word: String, _ names: [String]) -> CommandFailure {
        let what = "unknown command '\(path)\(word)'"
        if let other = Self.similar[path + word] { return CommandFailure(.usage, "\(what); use \(other)") }
        guard let meant = Spelling.nearest(word, among: names) else {
            return CommandFailure(.usage, "\(what); run 'gyre \(path)--help' to list the commands")
        }
        return CommandFailure(.usage, "\(what); did you mean 'gyre \(path)\(meant)'?")
    }

    /// Corrects the suggestion in ArgumentParser's "Unknown option" message, which can name any option of a similar
    /// length (`--raw` for `--wait`). The corrected message suggests a close match or nothing.
    static func corrected(_ message: String, _ arguments: [String]) -> String {
        var lines = message.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        let parts = lines[0].split(separator: "'", omittingEmptySubsequences: false)
        guard parts.count > 2, parts[0].hasSuffix("Unknown option ") else { return message }
        let meant = self.option(like: String(parts[1]), among: CommandLineWords(arguments).options)
        lines[0] = "\(parts[0])'\(parts[1])'" + (meant.map { ". Did you mean '\($0)'?" } ?? "")
        return lines.joined(separator: "\n")
    }

    /// The option that was probably meant by `typed`, with its dashes. It is never `typed` itself.
    static func option(like typed: String, among options: [String]) -> String? {
        guard !options.contains(typed) else { return nil }
        let names = options.map { String($0.dropFirst(2)) }
        return Spelling.nearest(String(typed.drop { $0 == "-" }), among: names).map { "--" + $0 }
    }
}
