/// The anchors that GitHub generates for the headings of a page, and the links that refer to them.
enum Anchors {
    static func of(_ page: SourceFile) -> Set<String> {
        var isInFence = false
        var anchors: Set<String> = []
        for line in page.lines {
            if line.trimmed.hasPrefix("```") { isInFence.toggle() }
            guard !isInFence, line.hasPrefix("#") else { continue }
            let title = line.drop { $0 == "#" }.trimmed.lowercased()
            let anchor = title.filter { $0.isIdentifierPart || $0 == "-" || $0 == " " }.replacing(" ", with: "-")
            // A repeated heading gets a number.
            var unique = anchor
            var repetitions = 0
            while !anchors.insert(unique).inserted {
                repetitions += 1
                unique = "\(anchor)-\(repetitions)"
            }
        }
        return anchors
    }

    /// The links of `page` to a heading that does not exist. `anchors` has the anchors of each page, by its path.
    static func brokenLinks(in page: SourceFile, anchors: [String: Set<String>]) -> [Finding] {
        Links.targets(in: page).compactMap { line, target in
            guard let separator = target.firstIndex(of: "#") else { return nil }
            let path = target.hasPrefix("#") ? page.path : Links.resolved(target, from: page.path)
            let anchor = String(target[separator...].dropFirst())
            guard let path, let known = anchors[path], !known.contains(anchor) else { return nil }
            return Finding(path: page.path, line: line, advice: "link to '\(target)', whose heading does not exist")
        }
    }
}
