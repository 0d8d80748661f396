import ArgumentParser

/// The words that name a command. A word that another store has for exactly the same thing is taken; one for something similar is
/// answered with the command that does it, and a mistyped one with the command that was meant.
enum CommandWords {
    /// The same thing under another name.
    private static let same = [
        "set": "put", "del": "delete", "rm": "delete", "ls": "keys", "list": "keys", "members": "status",
        "nodes": "status", "version": "--version", "bucket ls": "list", "bucket get": "show",
        "bucket flush": "clear", "bucket empty": "clear",
    ]

    /// What does something like it.
    private static let similar = [
        "cat": "gyre get KEY, and gyre get KEY --raw for nothing but its bytes",
        "scan": "gyre keys, in pages with --limit and --cursor", "find": "gyre keys --prefix TEXT",
        "exists": "gyre get KEY --head", "stat": "gyre get KEY --head, and gyre status for the cluster",
        "ttl": "gyre get KEY --head", "expire": "gyre put KEY VALUE --ttl TIME",
        "setnx": "gyre put KEY VALUE --if-absent", "mget": "gyre get, once for each key",
        "mset": "gyre put, once for each key", "info": "gyre status", "cluster": "gyre status",
        "health": "gyre status --check", "ping": "gyre status --check", "watch": "gyre status --watch",
        "monitor": "gyre status --watch", "buckets": "gyre bucket list", "config": "gyre serve --check",
        "start": "gyre serve --name NAME --data DIR", "server": "gyre serve --name NAME --data DIR",
        "run": "gyre serve --name NAME --data DIR", "stop": "SIGTERM, sent to the process of the node",
        "add": "gyre serve --name NAME --data DIR --seed HOST:PORT, which joins by itself",
        "benchmark": "gyre bench", "clear": "gyre bucket clear BUCKET", "flush": "gyre bucket clear BUCKET",
        "bucket delete": "gyre bucket clear BUCKET, which deletes its keys",
    ]

    /// The arguments with the names that Gyre has for their commands.
    ///
    /// - Throws: `CommandFailure` for a command that there is not, with the one that helps.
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
                // 'gyre help WORD' shows all commands, and so does an option.
                guard !isHelp, !words[index].hasPrefix("-") else { break }
                throw self.failure(path, words[index], commands.compactMap { $0.configuration.commandName })
            }
            path += words[index] + " "
            command = found
        }
        return words
    }

    private static func failure(_ path: String, _ word: String, _ names: [String]) -> CommandFailure {
        let what = "there is no command '\(path)\(word)'"
        if let other = Self.similar[path + word] { return CommandFailure(.usage, "\(what); use \(other)") }
        guard let meant = Spelling.nearest(word, among: names) else {
            return CommandFailure(.usage, "\(what); 'gyre \(path)--help' lists all")
        }
        return CommandFailure(.usage, "\(what); did you mean 'gyre \(path)\(meant)'?")
    }

    /// ArgumentParser's message about an unknown option names whatever option is as short (`--raw` for `--wait`); here it names the one that
    /// was meant, or none.
    static func corrected(_ message: String, _ arguments: [String]) -> String {
        var lines = message.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
        let parts = lines[0].split(separator: "'", omittingEmptySubsequences: false)
        guard parts.count > 2, parts[0].hasSuffix("Unknown option ") else { return message }
        let names = CommandLineWords(arguments).options.map { String($0.dropFirst(2)) }
        let meant = Spelling.nearest(String(parts[1].drop { $0 == "-" }), among: names)
        lines[0] = "\(parts[0])'\(parts[1])'" + (meant.map { ". Did you mean '--\($0)'?" } ?? "")
        return lines.joined(separator: "\n")
    }
}
