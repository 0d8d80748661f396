/// Suggests corrections for mistyped words.
enum Spelling {
    /// Returns the candidate that `word` most likely misspells or abbreviates, or nil if none is close. Case is
    /// ignored.
    static func nearest(_ word: String, among candidates: some Sequence<String>) -> String? {
        let word = word.lowercased()
        let all = candidates.map { (name: $0, folded: $0.lowercased()) }
        let near = all.map { (name: $0.name, distance: self.distance(word, $0.folded), length: $0.folded.count) }
            // Allow one edit in a short word, two from five letters, and three from eight letters.
            .filter { $0.distance <= (min(word.count, $0.length) + 1) / 3 }
        if let best = near.min(by: { $0.distance < $1.distance }) { return best.name }
        let related = all.filter {
            word.count > 1 && $0.folded.hasPrefix(word) || $0.folded.count > 2 && word.hasPrefix($0.folded)
        }
        return related.count == 1 ? related[0].name : nil
    }

    /// The number of insertions, deletions, substitutions and adjacent swaps that turn `a` into `b` (optimal string
    /// alignment).
    private static func distance(_ a: String, _ b: String) -> Int {
        let (a, b) = (Array(a), Array(b))
        var before: [Int] = []
        var last = Array(0...b.count)
        for row in a.indices {
            var next = [row + 1]
            for column in b.indices {
                var least = min(last[column + 1], next[column]) + 1
                least = min(least, last[column] + (a[row] == b[column] ? 0 : 1))
                if row > 0, column > 0, a[row] == b[column - 1], a[row - 1] == b[column] {
                    least = min(least, before[column - 1] + 1)
                }
                next.append(least)
            }
            (before, last) = (last, next)
        }
        return last[b.count]
    }
}
