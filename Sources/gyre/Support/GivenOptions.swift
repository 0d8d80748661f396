import ArgumentParser
import FoundationEssentials

/// The options on a command line that ArgumentParser has accepted. ArgumentParser silently keeps the last value of a
/// repeated option, and does not tell whether an option was given or has its default.
struct GivenOptions {
    /// An argument in the description that ArgumentParser publishes of a command.
    private struct Declaration: Decodable {
        struct Name: Decodable { let name: String }

        let kind: String
        let isRepeating: Bool
        let names: [Name]?

        func isCalled(_ word: Substring) -> Bool { self.names?.contains { "--" + $0.name == word } ?? false }
    }

    private struct Description: Decodable {
        struct Command: Decodable { let arguments: [Declaration] }

        let command: Command
    }

    private var all: [(word: Substring, value: Substring?, declaration: Declaration)] = []

    /// Throws if `command`, which was parsed from `arguments`, would ignore one of its options.
    static func check(_ command: any ParsableCommand, parsedFrom arguments: [String]) throws(CommandFailure) {
        let words = arguments.prefix { $0 != "--" }
        guard words.contains(where: { $0.hasPrefix("--") }) else { return }
        let given = GivenOptions(words, Self.declarations(of: type(of: command)))
        try given.rejectRepeated()
        for unused in (command as? any CommandWithModes)?.unusedOptions ?? [] {
            guard let option = given.all.first(where: { unused.names.contains(where: $0.declaration.isCalled) })
            else { continue }
            throw CommandFailure(.usage, "\(option.word) has no effect \(unused.condition)")
        }
    }

    private init(_ words: ArraySlice<String>, _ declarations: [Declaration]) {
        var rest = words
        while let word = rest.popFirst() {
            let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let declaration = declarations.first(where: { $0.isCalled(parts[0]) }) else { continue }
            var value = parts.dropFirst().first { !$0.isEmpty }
            if value == nil, declaration.kind == "option" { value = rest.popFirst()?[...] }
            self.all.append((parts[0], value, declaration))
        }
    }

    private static func declarations(of type: any ParsableCommand.Type) -> [Declaration] {
        var text = ""
        // ArgumentParser delivers every kind of help as an error.
        do { _ = try type.parse(["--experimental-dump-help"]) } catch { text = type.message(for: error) }
        guard let description = try? JSONDecoder().decode(Description.self, from: Data(text.utf8)) else {
            preconditionFailure("ArgumentParser did not describe the command \(type)")
        }
        return description.command.arguments
    }

    private func rejectRepeated() throws(CommandFailure) {
        let single = self.all.filter { !$0.declaration.isRepeating }
        for option in single {
            guard let first = single.first(where: { option.declaration.isCalled($0.word) }), first.value != option.value
            else { continue }
            let name = first.word == option.word ? "\(option.word)" : "\(option.word), or \(first.word),"
            throw CommandFailure(.usage, "\(name) was given more than once, but takes only one value; remove one")
        }
    }
}
