import GyreReports
import NIOCore

/// An object in an untrusted JSON document. Its fields have distinct names, so that none of them is dropped.
struct JSONObject {
    /// The fields, sorted by name.
    let fields: [(name: String, value: JSONText)]

    /// - Parameters:
    ///   - place: Names the object in error messages.
    ///   - known: The permitted field names, or nil to permit all.
    /// - Throws: 400 unless `value` is an object without unknown or repeated fields.
    init(_ value: JSONText, in place: @autoclosure () -> String, known: [String]? = nil) throws(Refusal) {
        var hint: String { known.map { "use an object with these fields: \($0.joined(separator: ", "))" } ?? "" }
        guard case .object(let all) = value else { throw .badRequest("\(place()) must be a JSON object", try: hint) }
        // Compare bytes, because Swift strings with different bytes can be equal.
        var seen: Set<[UInt8]> = []
        for (name, _) in all {
            guard known?.contains(name) ?? true else {
                throw .badRequest("\(place()) has the unknown field '\(name.prefix(100))'", try: hint)
            }
            guard seen.insert(Array(name.utf8)).inserted else {
                throw .badRequest("\(place()) has the field '\(name.prefix(100))' more than once")
            }
        }
        self.fields = all.sorted { $0.0 < $1.0 }.map { (name: $0.0, value: $0.1) }
    }

    /// The value of a field, or nil if it is absent or null.
    subscript(name: String) -> JSONText? {
        guard let value = self.fields.first(where: { $0.name == name })?.value else { return nil }
        if case .null = value { return nil }
        return value
    }
}
