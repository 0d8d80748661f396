import GyreBase
import GyreStorage

/// A closed range of storage keys. Its bounds may be shortened keys from a table's index.
struct KeyRange: Equatable {
    /// The offset of the token in the key of a journal's run, which follows the table and the length of the object's key.
    private static let runTokenOffset = 3

    let first: [UInt8]
    let last: [UInt8]

    func contains(_ key: some Collection<UInt8>) -> Bool {
        !key.lexicographicallyPrecedes(self.first) && !self.last.lexicographicallyPrecedes(key)
    }

    func overlaps(_ table: StorageTable) -> Bool {
        self.first.first ?? 0 <= table.rawValue && self.last.first ?? 0 >= table.rawValue
    }

    /// The tokens of the objects in the range.
    var objectTokens: ClosedRange<Token>? {
        guard self.overlaps(.objects) else { return nil }
        let table = StorageTable.objects.rawValue
        let first = self.first.first == table ? Self.number(in: self.first, at: 1, count: 8) : 0
        let last = self.last.first == table ? Self.number(in: self.last, at: 1, count: 8) : .max
        return Token(rawValue: first)...Token(rawValue: max(first, last))
    }

    /// The tokens of the journals that may have runs in the range.
    var journalTokens: [ClosedRange<Token>] {
        guard self.overlaps(.journals) else { return [] }
        let table = StorageTable.journals.rawValue
        let all = Token(rawValue: 0)...Token(rawValue: .max)
        guard self.first.first == table, self.last.first == table else { return [all] }
        let first = Token(rawValue: Self.number(in: self.first, at: Self.runTokenOffset, count: 8))
        let last = Token(rawValue: Self.number(in: self.last, at: Self.runTokenOffset, count: 8))
        switch Self.number(in: self.last, at: 1, count: 2) &- Self.number(in: self.first, at: 1, count: 2) {
        case 0: return [first...max(first, last)]
        case 1: return [all.lowerBound...last, first...all.upperBound]
        default: return [all]
        }
    }

    /// The big-endian number at an offset of a key. Missing bytes count as zero.
    private static func number(in key: [UInt8], at offset: Int, count: Int) -> UInt64 {
        (offset..<offset + count).reduce(0) { $0 << 8 | UInt64($1 < key.count ? key[$1] : 0) }
    }
}
