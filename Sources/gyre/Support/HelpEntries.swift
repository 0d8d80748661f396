import ArgumentParser

/// The options and arguments that a help text lists. ArgumentParser does not make its own list available.
struct HelpEntries {
    /// Every spelling of the long options and flags, with the dashes.
    let options: [String]
    /// The options that are followed by a value.
    let optionsWithValue: Set<String>
    /// The number of positional arguments. A list counts as one.
    let argumentCount: Int

    init(_ type: any ParsableArguments.Type) {
        // An entry begins like `--bucket <bucket>`, `--w, --writes <count>` or `<key>`. The overview may have similar lines.
        let lines = type.helpMessage(columns: 1_000).split(separator: "\n").drop { !$0.hasPrefix("USAGE: ") }
        let entries = lines.filter { $0.hasPrefix("  -") || $0.hasPrefix("  <") }.map(Self.label)
        let valued = entries.filter { $0.last?.hasPrefix("<") ?? false }
        self.options = entries.joined().filter { $0.hasPrefix("--") }
        self.optionsWithValue = Set(valued.joined().filter { $0.hasPrefix("--") })
        self.argumentCount = entries.count { $0.first?.hasPrefix("<") ?? false }
    }

    /// The names and placeholders at the start of an entry. They end at the padding before the description.
    private static func label(of line: Substring) -> [String] {
        let words = line.dropFirst(2).split(separator: " ", omittingEmptySubsequences: false)
        let label = words.prefix { $0.hasPrefix("-") || $0.hasPrefix("<") }
        return label.map { String($0.hasSuffix(",") ? $0.dropLast() : $0) }
    }
}
