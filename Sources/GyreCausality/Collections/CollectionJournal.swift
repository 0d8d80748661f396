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
    /// Whether the journal drops its oldest entries instead of being rewritten.
    package private(set) var isLarge: Bool
    /// The mark before the oldest entry that is stored.
    private(set) var start: JournalMark
    /// The entries from `start` to `mark`. A list has none here, because it never becomes large.
    private(set) var entries = JournalEntries()
    /// The length of the journal when its start was last seen to move.
    private(set) var trimmedAt = 0

    /// The bytes of the entries that are stored.
    package var bytes: Int { self.mark.length - self.start.length }

    /// Reads a whole journal; nil for a version that is none.
    package init?(_ version: Version) {
        var reader = ByteReader(version.value)
        guard let mark = version.journal, let all = Collection(version),
            let first = try? JournalEntry(decoding: &reader)
        else { return nil }
        self.all = all
        self.mark = mark
        self.firstBytes = first.bytes.readableBytes
        self.isLarge = version.isLargeJournal
        self.start = version.journalStart
        if all.kind != .list { self.entries.append(version.value) }
        self.all.keepForLong()
    }

    /// Reads on to the end of `version`, which is a tail that goes on from here or any whole journal; nil for anything else.
    package consuming func following(_ version: Version) -> CollectionJournal? {
        guard let mark = version.journal, let entries = version.entries(after: self.mark) else {
            return CollectionJournal(version)
        }
        guard entries.readableBytes > 0 else { return self }
        // A copy, since members would keep alive all that came with these bytes.
        let copy = ByteBuffer(bytes: entries.readableBytesView)
        var reader = ByteReader(copy)
        guard self.all.replay(&reader, isStored: true) else { return nil }
        self.mark = mark
        if self.all.kind != .list { self.entries.append(copy) }
        guard let window = version.journalWindow else { return self }
        self.isLarge = true
        self.all.hidden = HiddenNumbers()
        if window.start.length > self.start.length {
            self.entries.removeFirst(bytes: window.start.length - self.start.length)
            self.start = window.start
            self.trimmedAt = mark.length
        }
        return self
    }

    /// Whether this journal is large, and a tail has all entries from its mark on. Their checksums are not compared.
    package func isContinued(by tail: Version) -> Bool {
        guard self.isLarge else { return false }
        let bytes = tail.bytes(after: self.mark)
        return bytes == 0 ? tail.journal == self.mark : bytes <= tail.value.readableBytes
    }

    /// Makes pages of a scan quick from now on.
    package mutating func keepHashOrder() { _ = self.all.hashOrder() }

    /// What a put stores that makes `changed` of this; nil where the collection has to be written whole.
    ///
    /// That is when most of the journal is out of date or came after its beginning, which makes each change pay a constant share of it.
    package func entry(for changed: Collection, listsHidden: Bool = false) -> (
        value: ByteBuffer, metadata: VersionMetadata
    )? {
        guard !self.isLarge else { return nil }
        // The head of a long list begins anew with each seal.
        let base =
            changed.isLong
            ? changed.bytes + 8 * Self.slackBytes : min(self.firstBytes, changed.bytes + changed.hidden.bytes)
        let most = min(
            2 * base + Self.slackBytes,
            max(changed.bytes, Collection.bytesMax) + Collection.bytesMax / 8)
        guard let changes = listsHidden ? changed.encodedChangesWithHidden : changed.encodedChanges,
            self.mark.length + changes.readableBytes <= most
        else { return nil }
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
            let isPlain =
                reader.readableBytes == 0 && !version.isLargeJournal
                && first?.bytes.readableBytesView.first != Collection.formWithHidden
            let value = isPlain ? first?.bytes : Collection(version, isStored: false)?.encoded
            return version.with(metadata: version.metadata.with([]), value: value ?? version.value)
        }
        return self.with(versions: versions)
    }
}
