package import GyreBase
package import GyreCausality
package import NIOCore

extension IndexName {
    /// A canonical term in JSON: a number for an index of integers, and otherwise a string.
    package func json(of term: ByteBuffer) -> JSONText {
        let text = String(buffer: term)
        return (self.isInteger ? Int64(text) : nil).map(JSONText.integer) ?? .text(text)
    }
}

/// The field `indexes`: an object that has an array of terms for each index.
extension IndexTerms {
    package var json: JSONText {
        .object(self.indexes.map { ($0.name.description, .list($0.terms.map($0.name.json))) })
    }

    /// Parses the field. A single term needs no array.
    package init(_ json: JSONText) throws(IndexError) {
        guard case .object(let indexes) = json else {
            throw IndexError(#"the field 'indexes' must be an object, such as {"year_int":[1815]}"#)
        }
        self.init()
        for (name, value) in indexes {
            let index = try IndexName(name.utf8)
            let terms: [JSONText] = if case .list(let terms) = value { terms } else { [value] }
            for term in terms {
                switch term {
                case .text(let text): try self.add(ByteBuffer(string: text), to: index)
                case .integer, .unsigned: try self.add(ByteBuffer(string: term.line), to: index)
                default: throw IndexError("a term of the index \(index) must be a string or an integer")
                }
            }
        }
    }
}
