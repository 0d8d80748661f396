import ArgumentParser

/// Resolves command names. Another store's name for the same command, such as `del`, is accepted as an alias. A
/// mistyped name, or another store's command that has no exact equivalent, gives an error with a suggestion.
enum CommandWords {
    static let helpFlags = ["-h", "-help", "--help"]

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
        "setnx": "'gyre put KEY VALUE --if-absent'", "mget": "'gyre batch FILE'",
        "mset": "'gyre batch FILE'", "range": "'gyre query --bucket NAME@ordered'", "info": "'gyre status'",
        "cluster": "'gyre status'",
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

    /// Returns the arguments with aliases replaced by Gyre's command names, and with the options of `CommandPrefix`
    /// moved after the name of the command. The command then obeys or rejects each of them.
    ///
    /// - Throws: `CommandFailure` with a suggestion if the command is unknown, or ArgumentParser's error for an invalid
    ///   option before the command.
    static func resolved(_ arguments: [String]) throws -> [String] {
        var path: [String] = []
        var options: [String] = []
        var rest = arguments
        var group = Gyre.configuration
        while !group.subcommands.isEmpty {
            if rest.first?.hasPrefix("--") == true {
                let words = try CommandPrefix.parse(rest).rest
                options += rest.dropLast(words.count)
                rest = words
            }
            if path.isEmpty, rest.first == "help" {
                for word in rest.dropFirst() { path.append(self.unaliased(word, after: path)) }
                return ["help"] + path
            }
            if let word = rest.first { rest[0] = self.unaliased(word, after: path) }
            guard let next = group.subcommands.first(where: { $0.configuration.commandName == rest.first }) else {
                if group.defaultSubcommand != nil { break }
                try self.rejectMistake(in: rest, for: group, at: path)
                // A group only prints its help, the version or an error, so the options do not matter.
                return path + rest
            }
            path.append(rest.removeFirst())
            group = next.configuration
        }
        return path + options + rest
    }

    private static func unaliased(_ word: String, after path: [String]) -> String {
        Self.same[(path + [word]).joined(separator: " ")] ?? word
    }

    /// Throws if `words`, which do not begin with a subcommand of `group`, begin with an unknown command or with an
    /// option that belongs after the subcommand.
    private static func rejectMistake(
        in words: [String], for group: CommandConfiguration, at path: [String]
    ) throws(CommandFailure) {
        guard let word = words.first, !Self.helpFlags.contains(word) else { return }
        let names = group.subcommands.compactMap { $0.configuration.commandName }
        guard word.hasPrefix("-") else { throw self.failure(path.map { $0 + " " }.joined(), word, names) }
        guard words.contains(where: names.contains) else { return }
        throw CommandFailure(
            .usage, "'\(word)' is not a connection or output option, so it cannot come before the subcommand")
    }

    private static func failure(_ path: String, _ word: String, _ names: [String]) -> CommandFailure {
        let what = "unknown command '\(path)\(word)'"
        if let other = Self.similar[path + word] { return CommandFailure(.usage, "\(what); use \(other)") }
        guard let meant = Spelling.nearest(word, among: names) else {
            return CommandFailure(.usage, "\(what); run 'gyre \(path)--help' to list the commands")
        }
        return CommandFailure(.usage, "\(what); did you mean 'gyre \(path)\(meant)'?")
    }
}
