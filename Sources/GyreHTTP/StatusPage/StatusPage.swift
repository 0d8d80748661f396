import HTTPTypes

/// The status page: a single HTML document with inline styles and scripts, so that the executable needs no external
/// files.
enum StatusPage {
    /// The response with the page. Its security policy forbids external resources and framing.
    static let answer: Answer = {
        var answer = Answer(.ok, "text/html; charset=utf-8", StatusPage.document)
        answer.fields[.contentSecurityPolicy] =
            "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; connect-src 'self'; img-src data:; "
            + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
        answer.fields[.cacheControl] = "no-cache"
        answer.fields[.vary] = "Accept"
        return answer
    }()

    /// The page, assembled from the files in this directory, which the build embeds in the executable.
    private static var document: String {
        func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
        return text(PackageResources.page_html)
            .replacingOnce("STYLE", with: text(PackageResources.page_css))
            .replacingOnce(
                "SCRIPT", with: text(PackageResources.page_js + PackageResources.keys_js + PackageResources.panels_js))
    }
}

extension String {
    /// Replaces the first occurrence of `mark`, which must be present.
    fileprivate func replacingOnce(_ mark: String, with text: String) -> String {
        guard let range = self.firstRange(of: mark) else { preconditionFailure("no \(mark) in the page") }
        return self[..<range.lowerBound] + text + self[range.upperBound...]
    }
}
