import GyreBase
package import NIOCore

/// A collection as far as its journal was read: the first entry is all of it, and each further one has what a write changed. Pure value.
package struct CollectionJournal: Sendable {
    /// A journal may be longer by so much, so that a short one is not begun anew all the time.
    private static let slackBytes = 16 << 10

    package private(set) var all: Collection
    package private(set) var mark: JournalMark
    /// About how many bytes the collection had when the journal began.
    private let firstBytes: Int

    /// Reads a whole journal; nil for a version that is none.
    package init?(_ version: Version) {
        var reader = ByteReader(version.value)
        guard let mark = version.journal, let all = Collection(version),
            let first = try? JournalEntry(decoding: &reader)
        else { return nil }
        (self.all, self.mark, self.firstBytes) = (all, mark, first.bytes.readableBytes)
        self.all.keepForLong()
    }

    /// Reads on to the end of `version`, which is a tail that goes on from here or any whole journal; nil for anything else.
    package consuming func following(_ version: Version) -> CollectionJournal? {
        guard let mark = version.journal, let entries = version.entries(after: self.mark) else {
            return CollectionJournal(version)
        }
        guard entries.readableBytes > 0 else { return self }
        // A copy, since members would keep alive all that came with these bytes.
        var reader = ByteReader(ByteBuffer(bytes: entries.readableBytesView))
        guard self.all.replay(&reader, isStored: true) else { return nil }
        self.mark = mark
        return self
    }

    /// Makes pages of a scan quick from now on.
    package mutating func keepHashOrder() { _ = self.all.hashOrder() }

    /// What a put stores that makes `changed` of this; nil where the collection has to be written whole.
    ///
    /// That is when most of the journal is out of date or came after its beginning, which makes each change pay a constant share of it.
    package func entry(for changed: Collection) -> (value: ByteBuffer, metadata: VersionMetadata)? {
        // The head of a long list begins anew with each seal.
        let base =
            changed.isLong
            ? changed.bytes + 8 * Self.slackBytes : min(self.firstBytes, changed.bytes + changed.hidden.bytes)
        let most = min(
            2 * base + Self.slackBytes,
            max(changed.bytes, Collection.bytesMax) + Collection.bytesMax / 8)
        guard let changes = changed.encodedChanges, self.mark.length + changes.readableBytes <= most else { return nil }
        return (changes, changed.kind.metadata.appending(to: self.mark))
    }
}

extension Siblings {
    /// The same with each journal as the value that its last writer would have written whole, without hidden numbers: for all who know no journals.
    package func withoutJournals() -> Siblings {
        let versions = self.versions.map { version in
            guard version.journal != nil else { return version }
            // A string that cannot be read stays a journal, so that its entries are not taken for its value.
            if version.isStringJournal { return version.withoutStringJournal ?? version }
            var reader = ByteReader(version.value)
            let first = try? JournalEntry(decoding: &reader)
            let isPlain = reader.readableBytes == 0 && first?.bytes.readableBytesView.first != Collection.formWithHidden
            let value = isPlain ? first?.bytes : Collection(version, isStored: false)?.encoded
            return version.with(metadata: version.metadata.with([]), value: value ?? version.value)
        }
        return self.with(versions: versions)
    }
}
