import GyreBase
import GyreCausality
import HTTPTypes
import NIOCore

/// The terms of a value in Riak's `X-Riak-Index-NAME` headers, which separate them with a comma and a space.
extension IndexTerms {
    private static let headerSeparator = Array(", ".utf8)

    /// Adds the terms of one header, whose name has the prefix of index headers.
    mutating func add(header name: HTTPField.Name, _ value: ByteBuffer) throws(Refusal) {
        do throws(IndexError) {
            let index = try IndexName(name.canonicalName.utf8.dropFirst(HTTPField.Name.indexPrefix.count))
            // An integer has no comma, so a list of them is unambiguous without spaces too.
            let separator = index.isInteger ? [UInt8(ascii: ",")] : Self.headerSeparator
            for text in Array(buffer: value).split(separator: separator, omittingEmptySubsequences: false) {
                let term = index.isInteger ? text.drop { $0 == UInt8(ascii: " ") } : text
                try self.add(ByteBuffer(bytes: term), to: index)
            }
        } catch { throw .badRequest("\(error); nothing was changed") }
    }

    var headers: [HTTPField] {
        self.indexes.compactMap { index in
            let value = index.terms.map { String(buffer: $0) }.joined(separator: ", ")
            return HTTPField.Name("X-Riak-Index-\(index.name)").map { HTTPField(name: $0, value: value) }
        }
    }
}
