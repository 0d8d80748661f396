package import GyreBase
package import GyreCausality
package import NIOCore

/// A term under which a secondary index finds a value. Write it as a string or integer literal.
public enum IndexTerm: Hashable, Sendable, ExpressibleByStringLiteral, ExpressibleByIntegerLiteral {
    /// A term of an index whose name ends in `_bin`: 1 to 512 bytes without control characters.
    case text(String)
    /// A term of an index whose name ends in `_int`.
    case integer(Int64)

    /// Creates a text term.
    public init(stringLiteral value: String) { self = .text(value) }

    /// Creates an integer term.
    public init(integerLiteral value: Int64) { self = .integer(value) }

    /// `term` is the canonical text of a term of `index`.
    init(_ term: ByteBuffer, of index: IndexName) {
        let text = String(buffer: term)
        self = (index.isInteger ? Int64(text) : nil).map(IndexTerm.integer) ?? .text(text)
    }

    /// The term as text.
    package var bytes: ByteBuffer {
        switch self {
        case .text(let text): ByteBuffer(string: text)
        case .integer(let number): ByteBuffer(string: String(number))
        }
    }
}

extension IndexTerms {
    /// Checks the terms that a program has given by index name.
    package init(_ indexes: [String: [IndexTerm]]) throws(IndexError) {
        self.init()
        for (name, terms) in indexes.sorted(by: { $0.key < $1.key }) {
            let index = try IndexName(name.utf8)
            for term in terms { try self.add(term.bytes, to: index) }
        }
    }

    var byName: [String: [IndexTerm]] {
        var terms: [String: [IndexTerm]] = [:]
        for index in self.indexes { terms[index.name.description] = index.terms.map { IndexTerm($0, of: index.name) } }
        return terms
    }
}
