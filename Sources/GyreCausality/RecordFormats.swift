package import GyreBase
package import NIOCore

/// Determines the format that a record requires, and converts records for older programs.
extension Siblings {
    /// The oldest of the formats `first`, `ballots` and `largeValues` that can represent an encoded record.
    ///
    /// The other formats are not distinguished, because their records never reach a program that would misread them.
    package static func requiredFormat(of record: ByteBuffer) -> FormatVersion {
        if self.withLargeValues(record) != nil { return .largeValues }
        return self.hasBallots(record) ? .ballots : .first
    }

    /// Converts a complete encoded record to a form that a client of `format` can read. The values do not change.
    package static func downgraded(_ record: ByteBuffer, to format: FormatVersion) -> ByteBuffer {
        let record = format < .ballots ? self.withoutBallots(record) : record
        guard format < .largeValues, let siblings = self.withLargeValues(record) else { return record }
        return siblings.withoutJournals().encoded
    }

    /// Decodes a record if one of its journals requires `FormatVersion.largeValues`. Returns nil for any other record.
    ///
    /// Also returns nil for a record that cannot be decoded. The code that reads its value reports the damage.
    private static func withLargeValues(_ record: ByteBuffer) -> Siblings? {
        guard (try? self.peek(record))?.hasJournal == true, let siblings = try? Siblings(encoded: record) else {
            return nil
        }
        return siblings.versions.contains(where: \.needsLargeValues) ? siblings : nil
    }
}

extension Version {
    /// Whether the version requires `FormatVersion.largeValues`. That format (22) is also the first that allows
    /// `HiddenNumbers` in every entry of a journal.
    fileprivate var needsLargeValues: Bool { self.isStringJournal || self.isLargeJournal || self.listsHiddenNumbers }
}
