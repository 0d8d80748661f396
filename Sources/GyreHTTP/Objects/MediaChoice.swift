/// Content negotiation between two media types, based on `Accept` (RFC 9110 §12.5.1).
enum MediaChoice {
    /// Whether `accept` asks for `type` and ranks it at least as high as `other`, which is the default type.
    static func prefers(_ type: String, to other: String, _ accept: String?) -> Bool {
        let ranges: [[String]] = Self.ranges(in: accept)
        let (wanted, usual) = (self.weight(of: type, in: ranges), self.weight(of: other, in: ranges))
        return wanted.detail > 0 && wanted.quality > 0 && wanted >= usual
    }

    /// Whether `accept` has exactly this type, and not only a wildcard that includes it.
    static func names(_ type: String, _ accept: String?) -> Bool {
        self.ranges(in: accept).contains { $0.first == type }
    }

    /// A content type in lower case and without its parameters.
    static func mediaType(of contentType: String) -> String { self.ranges(in: contentType).first?.first ?? "" }

    /// Each media range, as its name followed by its parameters.
    private static func ranges(in accept: String?) -> [[String]] {
        guard let accept else { return [] }
        return accept.lowercased().split(separator: ",").map { range in
            range.split(separator: ";").map { $0.filter { $0 != " " && $0 != "\t" } }
        }
    }

    /// Returns the quality and the specificity of the most specific media range that matches `type`.
    private static func weight(of type: String, in ranges: [[String]]) -> (quality: Double, detail: Int) {
        let forms = ["*/*", type.prefix { $0 != "/" } + "/*", type]
        var best = (quality: 0.0, detail: -1)
        for range in ranges {
            guard let name = range.first, let detail = forms.firstIndex(of: name), detail > best.detail else {
                continue
            }
            let quality = range.dropFirst().first { $0.hasPrefix("q=") }.flatMap { Double($0.dropFirst(2)) }
            best = (quality ?? 1, detail)
        }
        return best
    }
}
