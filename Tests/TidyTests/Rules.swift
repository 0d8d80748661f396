/// A rule that a file breaks, printed as `path:line: what to do`.
struct Finding: Equatable, Sendable, CustomStringConvertible {
    let path: String
    let line: Int
    let advice: String

    var description: String { "\(self.path):\(self.line): \(self.advice)" }
}

/// The rules that neither the compiler nor swift-format knows.
enum Rules {
    static let sourceLinesMax = 500
    /// `private` ends at the file, so a type that keeps its state private needs one longer file.
    static let mechanismLinesMax = 1_000
    static let testLinesMax = 800
    static let functionLinesMax = 70

    static func imports(_ file: SourceFile) -> [Finding] {
        guard let allowed = Arrows.allowed[file.module] else {
            return [Finding(path: file.path, line: 1, advice: "module '\(file.module)' is not drawn in Arrows.swift")]
        }
        return self.findings(file) { line in
            guard let module = self.importedModule(line), !allowed.contains(module) else { return nil }
            return "\(file.module) may not import \(module); docs/ARCHITECTURE.md draws the arrows"
        }
    }

    /// A module that only some platforms have may be imported only directly below a check that it exists.
    static func unguardedPlatformImports(_ file: SourceFile) -> [Finding] {
        file.code.indices.compactMap { index in
            guard let module = self.importedModule(file.code[index]),
                ["Glibc", "Musl", "Darwin", "FoundationEssentials"].contains(module),
                index == 0 || !file.code[index - 1].hasSuffix("if canImport(\(module))")
            else { return nil }
            let advice = "GyreClient depends on this file; put the import below '#if canImport(\(module))'"
            return Finding(path: file.path, line: index + 1, advice: advice)
        }
    }

    /// Tests go through the face of a pure module, which is small enough for that.
    ///
    /// The mechanisms of the node are an exception. Their tests supply a host, and a `public` host protocol would
    /// expose all the node's methods that it names.
    static func testableImports(_ file: SourceFile) -> [Finding] {
        guard !file.path.hasPrefix("Tests/GyreNodeTests/Mechanisms/") else { return [] }
        return self.findings(file) { line in
            guard line.contains("@testable"), let module = self.importedModule(line) else { return nil }
            return Arrows.pure.contains(module) ? "no @testable import of the pure module \(module)" : nil
        }
    }

    /// What would read the world, or the process's hash seed, inside the pure core.
    static func impureWords(_ file: SourceFile) -> [Finding] {
        self.findings(file) { line in
            for (word, instead) in BannedWords.inPureRooms where line.containsWord(word) {
                return "'\(word)' in a pure module; use \(instead)"
            }
            if BannedWords.readsClock(line) { return "a clock in a pure module; take `now: Now` as an argument" }
            if line.contains(".random(in:"), !line.contains("using:") {
                return "'.random(in:' without 'using:' in a pure module; use `random: inout SeededRandom`"
            }
            return nil
        }
    }

    static func forbiddenEverywhere(_ file: SourceFile) -> [Finding] {
        self.findings(file) { line in
            for (word, instead) in BannedWords.everywhere where line.containsWord(word) {
                return "'\(word)'; use \(instead)"
            }
            return nil
        }
    }

    static func unfinishedWork(_ file: SourceFile) -> [Finding] {
        var found: [Finding] = []
        if file.name == "Placeholder.swift" {
            found.append(Finding(path: file.path, line: 1, advice: "a module without content; fill it or take it away"))
        }
        for (index, line) in file.lines.enumerated() {
            for word in ["TODO", "FIXME", "XXX"] where line.containsWord(word) {
                found.append(Finding(path: file.path, line: index + 1, advice: "'\(word)'; finish it or open an issue"))
            }
            // The pattern is parsed anew each time, so the cheap look comes first.
            if line.contains("architecture "), line.contains(/architecture [D§]\d/) {
                let advice = "a number that no page explains; write the sentence that it stands for"
                found.append(Finding(path: file.path, line: index + 1, advice: advice))
            }
        }
        return found
    }

    /// An exemption from the compiler's proof needs one of ours, right above it.
    static func uncheckedWithoutProof(_ file: SourceFile) -> [Finding] {
        file.code.indices.compactMap { index in
            let line = file.code[index]
            guard line.contains("@unchecked Sendable") || line.contains("nonisolated(unsafe)") else { return nil }
            let above = file.lines[..<index].last { !$0.trimmed.hasPrefix("@") }?.trimmed ?? ""
            guard !above.hasPrefix("//") else { return nil }
            return Finding(path: file.path, line: index + 1, advice: "say in a comment above why this is safe")
        }
    }

    static func words(_ file: SourceFile) -> [Finding] {
        guard !BannedWords.speaksOtherField(file.path) else { return [] }
        return file.lines.enumerated().compactMap { index, line in
            let folded = BannedWords.ofProtocols.reduce(line.lowercased()) { $0.replacing($1, with: "") }
            guard let word = BannedWords.ofOtherFields.first(where: { folded.containsWord($0) }) else { return nil }
            return Finding(path: file.path, line: index + 1, advice: "'\(word)' is not a word of this field")
        }
    }

    static func fileLength(_ file: SourceFile) -> [Finding] {
        let sourceLinesMax = self.isMechanism(file) ? self.mechanismLinesMax : self.sourceLinesMax
        let linesMax = file.isSource ? sourceLinesMax : self.testLinesMax
        let count = file.lines.last == "" ? file.lines.count - 1 : file.lines.count
        guard count > linesMax else { return [] }
        return [Finding(path: file.path, line: linesMax + 1, advice: "\(count) lines of \(linesMax); split by concept")]
    }

    /// Whether the file declares a mechanism of the node, which borrows the node through a host protocol.
    static func isMechanism(_ file: SourceFile) -> Bool {
        file.module == "GyreNode" && file.code.contains { $0.hasPrefix("final class ") && $0.contains("<Host: ") }
    }

    /// A mechanism's folder does not extend `Node`, or the mechanism could again change the state of any other.
    static func nodeExtensions(_ file: SourceFile) -> [Finding] {
        let folders = ["HintedHandoff", "AntiEntropy", "Backup", "Deletion"]
        let expiryFiles = ["ExpiredObjects.swift", "ExpiryNotices.swift"]
        guard folders.contains(where: { file.path.hasPrefix("Sources/GyreNode/\($0)/") }),
            !expiryFiles.contains(where: { file.name == $0 })
        else { return [] }
        return self.findings(file) { line in
            line.containsWord("extension Node") ? "ask the node through the host protocol; see GyreNode/Hosts" : nil
        }
    }

    /// Only the code that migrates, adopts or negotiates a format may name one. All other code asks
    /// `Node.hasAdoptedCurrent`, so that the next release can find and delete every branch for the previous one.
    static func formatNames(_ file: SourceFile) -> [Finding] {
        let folders = ["/Migration/", "/Formats/", "/Compatibility/", "/GyreMembership/", "/GyreBackup/"]
        let files = ["FormatVersion.swift", "Welcome.swift", "HandshakeCodec.swift"]
        guard file.path.hasPrefix("Sources/"), !folders.contains(where: { file.path.contains($0) }),
            !files.contains(file.name)
        else { return [] }
        return file.lines.enumerated().compactMap { index, line in
            // The pattern is parsed anew each time, so the cheap look comes first.
            guard line.contains("ormat"),
                line.contains(/FormatVersion|[Ff]ormat [0-9]|[Ff]ormat ?(:|[<>=!]=?) \.(previous|current)\b/)
            else { return nil }
            let advice = "names a format; ask Node.hasAdoptedCurrent, or move this to a folder named Formats"
            return Finding(path: file.path, line: index + 1, advice: advice)
        }
    }

    /// Facts and causes have types. Only the translation for the previous release may read them from names or sentences.
    static func untypedFacts(_ file: SourceFile) -> [Finding] {
        guard file.path.hasPrefix("Sources/"), !file.path.contains("/Compatibility/") else { return [] }
        // These modules read the errors of other programs.
        let readsForeignErrors = ["GyreS3", "GyreLevelDB", "GyreTLS"].contains(file.module)
        return self.findings(file) { line in
            // The patterns are parsed anew each time, so the cheap look comes first.
            if line.contains("counters"), line.contains(/\.counters(\[[^\]]*\](?! = )|\.(first|contains|filter)\b)/) {
                return "looks up a counter by name; add a field to NodeStatus"
            }
            guard !readsForeignErrors, line.contains("reason") || line.contains("explanation") else { return nil }
            let comparesText = line.contains(/(reason|explanation)(\.(contains|hasPrefix)\(| == ["A-Z])/)
            return comparesText ? "compares the text of an error; give its cause a case" : nil
        }
    }

    static func functionLength(_ file: SourceFile) -> [Finding] {
        file.code.indices.compactMap { index in
            guard Declarations.startsFunction(file.code[index]) else { return nil }
            let count = Declarations.functionLineCount(file.code[index...])
            guard count > self.functionLinesMax else { return nil }
            let advice = "function of \(count) lines, \(self.functionLinesMax) allowed; split it"
            return Finding(path: file.path, line: index + 1, advice: advice)
        }
    }

    static func links(_ page: SourceFile, exists: (String) -> Bool) -> [Finding] {
        Links.targets(in: page).compactMap { line, target in
            guard let path = Links.resolved(target, from: page.path), !exists(path) else { return nil }
            return Finding(path: page.path, line: line, advice: "link to '\(target)', which does not exist")
        }
    }

    private static func findings(_ file: SourceFile, _ advice: (String) -> String?) -> [Finding] {
        file.code.enumerated().compactMap { index, line in
            advice(line).map { Finding(path: file.path, line: index + 1, advice: $0) }
        }
    }

    private static func importedModule(_ line: String) -> String? {
        let tokens = line.split(separator: " ")
        guard let keyword = tokens.firstIndex(of: "import"), keyword < 3, var name = tokens.last, tokens.count > 1
        else {
            return nil
        }
        // `import struct NIOCore.ByteBuffer` imports NIOCore.
        if let dot = name.firstIndex(of: ".") { name = name[..<dot] }
        return String(name)
    }
}
