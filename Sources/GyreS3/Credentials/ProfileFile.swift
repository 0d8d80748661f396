import Glibc

/// The shared credentials file or the shared configuration file, in INI format.
struct ProfileFile {
    private static let bytesMax = 4 << 20

    /// The settings of each section, with names in lower case and without empty values. A setting in a group is
    /// named `GROUP.NAME`.
    private(set) var sections: [String: [String: String]] = [:]

    /// A file that does not exist has no sections.
    init(path: String?) throws(S3Error) {
        guard let path, access(path, F_OK) == 0 else { return }
        let bytes = try CredentialFile.read(path, bytesMax: Self.bytesMax)
        var section: String?
        // A setting without a value, such as `s3 =`, starts a group of indented settings that belong to one service.
        var group: (name: String, indent: Int)?
        for (index, line) in bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).enumerated() {
            let indent = line.prefix(while: CredentialFile.isSpace).count
            let text = Self.removingComment(from: line.dropFirst(indent))
            if text.isEmpty { continue }
            if indent <= group?.indent ?? 0 { group = nil }
            if group == nil, text.first == UInt8(ascii: "["), let end = text.lastIndex(of: UInt8(ascii: "]")) {
                let name = Self.sectionName(text[..<end].dropFirst())
                self.sections[name] = self.sections[name] ?? [:]
                section = name
                continue
            }
            guard let section, let separator = text.firstIndex(where: { "=:".utf8.contains($0) }) else {
                throw S3Error.settings(
                    "line \(index + 1) of \(path) is invalid; write [PROFILE], followed by lines of NAME = VALUE")
            }
            let name = CredentialFile.trimmed(text[..<separator]).lowercased()
            let value = CredentialFile.trimmed(text[separator...].dropFirst())
            self.sections[section]?[group.map { "\($0.name).\(name)" } ?? name] = value.isEmpty ? nil : value
            if group == nil, value.isEmpty { group = (name, indent) }
        }
    }

    /// A comment starts with `#` or `;`, at the start of the line or after white space.
    private static func removingComment(from line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let start = line.indices.first { index in
            "#;".utf8.contains(line[index]) && (index == line.startIndex || CredentialFile.isSpace(line[index - 1]))
        }
        return line[..<(start ?? line.endIndex)]
    }

    /// Normalizes spaces and removes quotes, so that `[ profile  "a b" ]` is named `profile a b`.
    private static func sectionName(_ bytes: ArraySlice<UInt8>) -> String {
        let words = bytes.filter { !"\"'".utf8.contains($0) }.split(whereSeparator: CredentialFile.isSpace)
        return words.map { String(decoding: $0, as: UTF8.self) }.joined(separator: " ")
    }
}
