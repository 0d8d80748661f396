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

    /// A complete encoded record in a form that a client of `format` reads. The values are the same.
    package static func downgraded(_ record: ByteBuffer, to format: FormatVersion) -> ByteBuffer {
        let record = format < .ballots ? self.withoutBallots(record) : record
        guard format < .largeValues, let siblings = self.withLargeValues(record) else { return record }
        return siblings.withoutJournals().encoded
    }

    /// Decodes a record that has a journal of `FormatVersion.largeValues`. Returns nil for any other record.
    ///
    /// A record that cannot be decoded also gives nil. Its reader reports the damage.
    private static func withLargeValues(_ record: ByteBuffer) -> Siblings? {
        guard (try? self.peek(record))?.hasJournal == true, let siblings = try? Siblings(encoded: record) else {
            return nil
        }
        return siblings.versions.contains(where: \.needsLargeValues) ? siblings : nil
    }
}

extension Version {
    /// Format 22 is also the first in which a reader accepts hidden numbers in any entry of a journal.
    fileprivate var needsLargeValues: Bool { self.isStringJournal || self.isLargeJournal || self.listsHiddenNumbers }
}
