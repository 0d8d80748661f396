import GyreBase
public import NIOCore

/// A collection, as of the last journal entry that was read. The first entry of a journal contains the whole
/// collection, and each later entry contains the changes of one write.
public struct CollectionJournal: Sendable {
    /// Extra journal length that is always allowed, so that a short journal is not rewritten constantly.
    private static let slackBytes = 16 << 10

    public private(set) var all: Collection
    public private(set) var mark: JournalMark
    /// The approximate size of the collection when the journal began.
    private let firstBytes: Int
    /// Whether the journal drops its oldest entries instead of being rewritten.
    public private(set) var isLarge: Bool
    /// The mark before the oldest entry that is stored.
    private(set) var start: JournalMark
    /// The entries from `start` to `mark`. Empty for a list, because a list never becomes large.
    private(set) var entries = JournalEntries()
    /// The length of the journal when it was last seen to drop old entries.
    private(set) var trimmedAt = 0

    /// The total size of the stored entries, in bytes.
    public var bytes: Int { self.mark.length - self.start.length }

    /// Decodes a whole journal. Returns nil if the version is not the journal of a collection.
    public init?(_ version: Version) {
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

    /// Advances to the end of `version`, which must be a tail that continues this journal, or any whole journal.
    /// Returns nil otherwise.
    public consuming func following(_ version: Version) -> CollectionJournal? {
        guard let mark = version.journal, let entries = version.entries(after: self.mark) else {
            return CollectionJournal(version)
        }
        guard entries.readableBytes > 0 else { return self }
        // Copy the entries. Otherwise the members would keep the whole source buffer alive.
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

    /// Whether this journal is large, and `tail` has all entries after `mark`. Checksums are not compared.
    public func isContinued(by tail: Version) -> Bool {
        guard self.isLarge else { return false }
        let bytes = tail.bytes(after: self.mark)
        return bytes == 0 ? tail.journal == self.mark : bytes <= tail.value.readableBytes
    }

    /// Builds and maintains the hash index, which makes paged scans fast.
    public mutating func keepHashOrder() { _ = self.all.hashOrder() }

    /// The journal entry that turns this collection into `changed`, or nil if the collection must be written whole.
    ///
    /// A rewrite is due when most of the journal is obsolete or was appended after the first entry. Its amortized cost
    /// per change is then constant.
    public func entry(for changed: Collection, listsHidden: Bool = false) -> (
        value: ByteBuffer, metadata: VersionMetadata
    )? {
        guard !self.isLarge else { return nil }
        // A long list may have a longer journal, because it is rewritten anyway whenever it fills a new segment.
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
    /// Converts each journal to the whole value that its last writer would have stored, without `HiddenNumbers`. This
    /// is for readers that do not support journals.
    public func withoutJournals() -> Siblings {
        let versions = self.versions.map { version in
            guard version.journal != nil else { return version }
            // An undecodable string journal stays a journal, so that its entries are not mistaken for the string.
            if version.isStringJournal { return version.withoutStringJournal ?? version }
            var reader = ByteReader(version.value)
            let first = try? JournalEntry(decoding: &reader)
            let isPlain =
                reader.readableBytes == 0 && !version.isLargeJournal
                && first?.bytes.readableBytesView.first != Collection.formWithHidden
            let value = isPlain ? first?.bytes : Collection(version, isStored: false)?.encoded
            return version.with(metadata: version.metadata.keepingFieldsEnd, value: value ?? version.value)
        }
        return self.with(versions: versions)
    }
}
