import GyreBase
public import NIOCore

/// A string, as of the last journal entry that was read (docs/internals/collections.md#large-strings).
///
/// The first entry is the whole string. Each further entry has the string's length after one write, and the byte ranges
/// that the write changed.
public struct StringJournal: Sendable {
    /// Only a string longer than this is stored as a journal.
    public static let thresholdBytes = 16 << 10
    /// The longest string. Entries that claim more are malformed, so raising it needs a new format.
    public static let bytesMax = 32 << 20
    /// Extra journal length that is always allowed, so that a short journal is not rewritten constantly.
    private static let slackBytes = 16 << 10

    public private(set) var string: PagedString
    public private(set) var mark: JournalMark
    /// The length of the string when the journal began.
    private let firstBytes: Int

    /// Reads a whole journal. Returns nil for a tail, for a malformed journal and for any other version.
    public init?(_ version: Version) {
        var entries = ByteReader(version.value)
        guard version.isStringJournal, version.bytesMissing == 0, let mark = version.journal,
            let first = try? JournalEntry(decoding: &entries)
        else { return nil }
        var string = PagedString(first.bytes)
        guard Self.replay(&entries, { string.overwrite(with: $0, at: $1) }) else { return nil }
        self.string = string
        self.mark = mark
        self.firstBytes = first.bytes.readableBytes
    }

    /// Advances to the end of `version`, which is a tail that continues this journal or any whole journal of a string.
    /// Returns nil for anything else.
    public consuming func following(_ version: Version) -> StringJournal? {
        guard let mark = version.journal, let entries = version.entries(after: self.mark) else {
            return StringJournal(version)
        }
        var journal = self
        var reader = ByteReader(entries)
        guard Self.replay(&reader, { journal.string.overwrite(with: $0, at: $1) }) else { return nil }
        journal.mark = mark
        return journal
    }

    /// The entry that turns this journal's string into `changed`, which differs from it only in its length and in
    /// `ranges`. Returns nil if the string has to be written whole instead.
    ///
    /// A journal may be an eighth longer than its string, which bounds the work of replaying it. Rewrites are then rare
    /// enough that their amortized cost is proportional to the bytes written. The limit also depends on `firstBytes`,
    /// because one write can extend the string with megabytes of zeros that the journal does not store.
    public func entry(for changed: PagedString, ranges: [Range<Int>]) -> ByteBuffer? {
        let merged = Self.merged(ranges)
        let journalBytesMax = min(changed.count, 2 * self.firstBytes) + changed.count / 8 + Self.slackBytes
        let room = journalBytesMax - self.mark.length
        guard merged.reduce(0, { $0 + $1.count }) <= room else { return nil }
        var writer = ByteWriter()
        writer.writeVarint(UInt64(changed.count))
        for range in merged {
            writer.writeVarint(UInt64(range.lowerBound))
            writer.writeCounted(changed.slice(range))
        }
        let entry = writer.finish()
        return entry.readableBytes <= room ? entry : nil
    }

    /// Whether `value` is a well-formed entry other than the first.
    public static func isEntry(_ value: ByteBuffer) -> Bool { (try? Self.apply(value) { _, _ in }) != nil }

    /// Sorts `ranges` and merges those that overlap or touch.
    private static func merged(_ ranges: [Range<Int>]) -> [Range<Int>] {
        var result: [Range<Int>] = []
        for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) where !range.isEmpty {
            if let last = result.last, range.lowerBound <= last.upperBound {
                result[result.count - 1] = last.lowerBound..<max(last.upperBound, range.upperBound)
            } else {
                result.append(range)
            }
        }
        return result
    }

    /// Calls `overwrite` with the bytes and the offset of each change in `entries`. Returns false if one is malformed.
    fileprivate static func replay(_ entries: inout ByteReader, _ overwrite: (ByteBuffer, Int) -> Void) -> Bool {
        do throws(DecodeError) {
            while entries.readableBytes > 0 { try Self.apply(try JournalEntry(decoding: &entries).bytes, overwrite) }
            return true
        } catch { return false }
    }

    private static func apply(_ entry: ByteBuffer, _ overwrite: (ByteBuffer, Int) -> Void) throws(DecodeError) {
        var reader = ByteReader(entry)
        let length = try reader.readVarint()
        guard length <= UInt64(Self.bytesMax) else { throw .tooLong(bytes: length, bytesMax: UInt64(Self.bytesMax)) }
        overwrite(ByteBuffer(), Int(length))
        while reader.readableBytes > 0 {
            let offset = try reader.readVarint()
            guard offset <= length else { throw .invalid(field: "offset in a string") }
            overwrite(try reader.readCounted(bytesMax: Int(length - offset)), Int(offset))
        }
    }
}

extension Version {
    /// Whether the version's value is the journal of a string, or a tail of such a journal.
    public var isStringJournal: Bool { self.journal != nil && self.collectionKind == nil }

    /// Converts a string journal to a version whose value is the whole string. Any other version is returned unchanged.
    /// Returns nil for a tail with entries and for a malformed journal.
    ///
    /// If the version's value was omitted, the result has an empty value too.
    public var withoutStringJournal: Version? {
        guard self.isStringJournal else { return self }
        let metadata = self.metadata.replacing([.journal], by: [])
        guard self.value.readableBytes > 0 else { return self.with(metadata: metadata, value: self.value) }
        var entries = ByteReader(self.value)
        guard self.bytesMissing == 0, var string = try? JournalEntry(decoding: &entries).bytes,
            StringJournal.replay(&entries, { string.overwrite(with: $0, at: $1) })
        else { return nil }
        return self.with(metadata: metadata, value: string)
    }
}
