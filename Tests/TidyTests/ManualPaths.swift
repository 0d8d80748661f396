/// The paths of the manual that messages, alerts, units and comments mention.
enum ManualPaths {
    /// The mentions of a page or heading that does not exist. `anchors` has the anchors of each page, by its path.
    static func broken(in file: SourceFile, anchors: [String: Set<String>], exists: (String) -> Bool) -> [Finding] {
        var findings: [Finding] = []
        for (index, line) in file.lines.enumerated() where line.containsWord("docs/") {
            for mention in self.mentions(in: line) {
                let parts = mention.split(separator: "#").map(String.init)
                if exists(parts[0]), anchors[parts[0], default: []].isSuperset(of: parts.dropFirst()) { continue }
                findings.append(Finding(path: file.path, line: index + 1, advice: "'\(mention)' does not exist"))
            }
        }
        return findings
    }

    private static func mentions(in line: String) -> [Substring] {
        let words = line.split { !$0.isIdentifierPart && !"/.#-".contains($0) }
        return words.compactMap { word in
            // What follows the scheme of a URL starts with two slashes, and belongs to another site.
            guard !word.hasPrefix("//"), let start = word.firstRange(of: "docs/")?.lowerBound else { return nil }
            return word[start...].dropLast(word.hasSuffix(".") ? 1 : 0)
        }
    }
}
