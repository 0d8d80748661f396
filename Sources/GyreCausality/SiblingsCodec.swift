public import GyreBase
public import NIOCore

/// The information in the header of an encoded record.
public struct SiblingsSummary: Hashable, Sendable {
    /// How many versions follow; zero for a tombstone or a key never written.
    public let versionCount: Int
    /// Whether any version has an expiry, in which case a reader must check the clock.
    public let hasExpiry: Bool
    /// Whether any version is a journal.
    public let hasJournal: Bool
}

/// What the storage engine must know of a record's only version.
public struct VersionOutline: Equatable, Sendable {
    public let hasExpiry: Bool
    /// Whether the metadata gives the record an entry in an index: it has terms, or the end of all fields of a hash.
    public let hasIndexedMetadata: Bool
}

/// The frozen numbers of the encoding; docs/internals/storage-format.md shows the bytes. Never renumber.
private enum Format {
    /// The version of the format, in the low four bits of the first byte.
    static let version: UInt8 = 0x01
    /// First byte: at least one version has an expiry.
    static let someExpiry: UInt8 = 0x10
    /// First byte: at least one version is a journal.
    static let someJournal: UInt8 = 0x20
    /// Flags of one version: it has an expiry.
    static let expiry: UInt8 = 0x01
    /// Flags of one version: it has metadata.
    static let metadata: UInt8 = 0x02
    /// The minimum size of an encoded version: context index, counter, time, flags and value length.
    static let versionBytesMin = 12
}

extension Siblings {
    /// The number of versions in an encoded record, read from its header. Nil if the header is invalid.
    public static func versionCount(of record: ByteBuffer) -> Int? {
        var rest = ByteReader(record)
        return (try? self.readSummary(from: &rest))?.versionCount
    }

    /// The maximum number of versions that `init(decoding:)` accepts. Concurrent puts may exceed `siblingsMax`, but
    /// never this limit.
    public static let siblingsDecodedMax = 4_096

    /// Appends the canonical encoding. Equal values have equal bytes.
    public func encode(into buffer: inout ByteWriter) {
        let (flags, bytes) = self.head
        buffer.reserveCapacity(minimumWritableBytes: bytes)
        self.encode(flags, into: &buffer)
    }

    /// The flags byte of the encoded record, and an upper bound on the record's encoded size.
    private var head: (flags: UInt8, bytes: Int) {
        var bytes = 11 + self.context.encodedBytesMax + self.ballots.entries.count * Ballots.usualPrefixBytes
        var flags = Format.version
        for version in self.versions {
            bytes += version.encodedBytesMax
            if version.expiry != nil { flags |= Format.someExpiry }
            if version.journal != nil { flags |= Format.someJournal }
        }
        return (flags, bytes)
    }

    private func encode(_ flags: UInt8, into buffer: inout ByteWriter) {
        self.ballots.encode(within: self.versions, into: &buffer)
        buffer.writeInteger(flags)
        buffer.writeVarint(UInt64(self.versions.count))
        self.context.encode(into: &buffer)
        for version in self.versions { version.encode(within: self.context, into: &buffer) }
    }

    /// The canonical encoding in a new buffer.
    public var encoded: ByteBuffer {
        let (flags, bytes) = self.head
        var writer = ByteWriter(capacity: bytes)
        self.encode(flags, into: &writer)
        return writer.finish()
    }

    /// Decodes a record that fills all of `buffer`.
    public init(encoded buffer: ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(buffer)
        try self.init(decoding: &reader)
        try reader.requireEnd()
    }

    /// Reads what `encode` wrote and leaves the rest of `buffer` unread. The values are slices that share its storage.
    ///
    /// Throws for any non-canonical input: an unknown format, versions that are unsorted or outside the context, flags
    /// that contradict the versions, or an exceeded limit.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        var start = buffer
        let summary = try Self.readSummary(from: &buffer)
        let context = try VersionVector(decoding: &buffer)
        // A forged count must not reserve more memory than the remaining bytes could fill.
        guard summary.versionCount * Format.versionBytesMin <= buffer.readableBytes else { throw .truncated }
        var versions: [Version] = []
        versions.reserveCapacity(summary.versionCount)
        var (hasExpiry, hasJournal) = (false, false)
        for _ in 0..<summary.versionCount {
            let dot = try Self.readDot(from: &buffer, within: context)
            if let last = versions.last, last.dot >= dot { throw .invalid(field: "siblings order") }
            let version = try Version(dot: dot, decodingContent: &buffer)
            if version.expiry != nil { hasExpiry = true }
            if version.journal != nil { hasJournal = true }
            versions.append(version)
        }
        guard hasExpiry == summary.hasExpiry, hasJournal == summary.hasJournal else {
            throw .invalid(field: "siblings flags")
        }
        let ballots = try Ballots(decoding: &start, within: versions)
        guard ballots.isEmpty || !context.isEmpty else { throw .invalid(field: "ballots") }
        self.init(context: context, sorted: versions, ballots: ballots)
    }

    /// Decodes only the context of an encoded record. The versions are not validated.
    public static func context(of record: ByteBuffer) throws(DecodeError) -> VersionVector {
        var reader = ByteReader(record)
        _ = try self.readSummary(from: &reader)
        return try VersionVector(decoding: &reader)
    }

    /// Whether the context of an encoded record covers all that `other` covers. False for a malformed record.
    public static func context(of record: ByteBuffer, descendsFrom other: VersionVector) -> Bool {
        var reader = ByteReader(record)
        do throws(DecodeError) {
            _ = try self.readSummary(from: &reader)
            var uncovered = other.entries.count
            for _ in 0..<(try VersionVector.readCount(from: &reader)) {
                let entry = try VersionVector.readEntry(from: &reader, after: nil)
                guard uncovered > 0 else { break }
                let wanted = other.entries[other.entries.count - uncovered]
                if wanted.node == entry.node, wanted.counter <= entry.counter { uncovered -= 1 }
            }
            return uncovered == 0
        } catch { return false }
    }

    /// Builds a copy of a record with an empty value, given only its first bytes (`beginning`) and its total size.
    /// Returns nil unless the record has exactly one version, which is not a journal, and `beginning` contains
    /// everything before the value.
    public static func head(ofRecordBeginningWith beginning: ByteBuffer, recordBytes: Int) -> ByteBuffer? {
        var reader = ByteReader(beginning)
        guard let summary = try? self.readSummary(from: &reader), summary.versionCount == 1, !summary.hasJournal,
            let context = try? VersionVector(decoding: &reader),
            (try? self.readDot(from: &reader, within: context)) != nil,
            (try? reader.readFixed(as: UInt64.self)) != nil, let flags = try? reader.readFixed(as: UInt8.self)
        else { return nil }
        if flags & Format.expiry != 0, (try? reader.readVarint()) == nil { return nil }
        if flags & Format.metadata != 0, (try? VersionMetadata.skip(in: &reader)) == nil { return nil }
        let headBytes = beginning.readableBytes - reader.readableBytes
        guard let valueBytes = try? reader.readVarint(),
            Int(exactly: valueBytes) == recordBytes - (beginning.readableBytes - reader.readableBytes)
        else { return nil }
        var head = ByteBuffer(bytes: beginning.readableBytesView.prefix(headBytes))
        head.writeInteger(UInt8(0))
        return (try? Siblings(encoded: head)) == nil ? nil : head
    }

    /// The fast path for an ordinary put, which does not decode the replaced value. Returns the new record and its
    /// context. Returns nil unless `record` has a single version that is older than `version` and covered by `seen`,
    /// and neither version has metadata.
    ///
    /// A record with ballots takes this path only if its version is marked (see `Ballots`), and `proposal` has a higher
    /// ballot of the same cluster.
    public static func replacing(
        _ record: ByteBuffer, by version: Version, seen: Seen, proposal: WriteProposal? = nil
    ) -> (ByteBuffer, VersionVector)? {
        guard version.metadata.isEmpty else { return nil }
        if let proposal {
            guard let stored = Ballots.usual(in: record), stored.cluster == proposal.cluster.rawValue,
                stored.ballot < proposal.ballot
            else { return nil }
        } else if self.hasBallots(record) {
            return nil
        }
        var reader = ByteReader(record)
        guard (try? self.readSummary(from: &reader))?.versionCount == 1,
            var context = try? VersionVector(decoding: &reader),
            let dot = try? self.readDot(from: &reader, within: context), seen.covers(dot), !context.covers(version.dot),
            let time = try? reader.readFixed(as: UInt64.self), time < version.time.rawValue,
            let flags = try? reader.readFixed(as: UInt8.self), flags & ~Format.expiry == 0
        else { return nil }
        if case .given(let given) = seen { context.merge(given) }
        context.reset(to: version.dot)
        guard context.entries.count <= VersionVector.actorsMax else { return nil }
        let prefixBytes = proposal == nil ? 0 : Ballots.usualPrefixBytes
        var writer = ByteWriter(capacity: prefixBytes + 2 + context.encodedBytesMax + version.encodedBytesMax)
        if let proposal { Ballots.encodeUsual(proposal.ballot, of: proposal.cluster, into: &writer) }
        writer.writeInteger(Format.version | (version.expiry == nil ? 0 : Format.someExpiry))
        writer.writeVarint(1)
        context.encode(into: &writer)
        version.encode(within: context, into: &writer)
        return (writer.finish(), context)
    }

    /// Checks, without allocating, that `incoming` is a well-formed record with one version, and that merging it into
    /// `stored` is certain to yield exactly `incoming`. Returns nil if a merge must decide.
    ///
    /// The new context must cover the stored one, and the stored context must not cover the new version.
    public static func outline(of incoming: ByteBuffer, ifItReplaces stored: ByteBuffer) -> VersionOutline? {
        guard self.ballotsAllow(incoming, toReplace: stored) else { return nil }
        var reader = ByteReader(incoming)
        do throws(DecodeError) {
            let summary = try self.readSummary(from: &reader)
            guard summary.versionCount == 1, !summary.hasJournal,
                try self.readNewDot(from: &reader, after: stored) != nil
            else { return nil }
            let (flags, expiry) = try Version.readExpiry(from: &reader)
            let metadata = flags & Format.metadata == 0 ? nil : try Version.skipMetadata(in: &reader)
            _ = try reader.skipCounted(bytesMax: Version.valueBytesMax)
            try reader.requireEnd()
            guard metadata?.has(.journal) != true, (expiry != nil) == summary.hasExpiry else { return nil }
            return VersionOutline(hasExpiry: summary.hasExpiry, hasIndexedMetadata: metadata?.isIndexed ?? false)
        } catch {
            return nil
        }
    }

    /// Reads a record's context and its first dot. Returns nil unless that context covers the one of `stored` and the dot,
    /// and the context of `stored` does not cover the dot.
    private static func readNewDot(from reader: inout ByteReader, after stored: ByteBuffer) throws(DecodeError) -> Dot?
    {
        var context = reader
        guard VersionVector.skip(in: &reader) else { return nil }
        let authorIndex = try reader.readVarint()
        let counter = try reader.readVarint()
        var storedContext = ByteReader(stored)
        _ = try self.readSummary(from: &storedContext)
        var storedLeft = try VersionVector.readCount(from: &storedContext)
        var storedEntry = storedLeft > 0 ? try VersionVector.readEntry(from: &storedContext, after: nil) : nil
        var previous: Dot?
        var dot: Dot?
        // Both contexts are sorted by node. A stored entry whose node the new context lacks is never passed.
        for index in 0..<(try VersionVector.readCount(from: &context)) {
            let entry = try VersionVector.readEntry(from: &context, after: previous)
            previous = entry
            var storedCounter: UInt64 = 0
            if let known = storedEntry, known.node == entry.node {
                storedCounter = known.counter
                storedLeft -= 1
                storedEntry = storedLeft > 0 ? try VersionVector.readEntry(from: &storedContext, after: known) : nil
            }
            guard entry.counter >= storedCounter else { return nil }
            guard UInt64(index) == authorIndex else { continue }
            guard counter > storedCounter, counter <= entry.counter else { return nil }
            dot = Dot(node: entry.node, counter: counter)
        }
        return storedLeft == 0 ? dot : nil
    }

    /// Decodes only the header, in constant time and without allocating. The rest is not validated.
    public static func peek(_ buffer: ByteBuffer) throws(DecodeError) -> SiblingsSummary {
        var reader = ByteReader(buffer)
        return try self.readSummary(from: &reader)
    }

    /// Whether the header shows that the record's only version is a journal.
    public static func isJournal(_ record: ByteBuffer) -> Bool { record.withUnsafeReadableBytes(self.isJournal) }

    /// Like `isJournal(_:)`, for raw bytes.
    private static func isJournal(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let start = Ballots.prefixBytes(of: bytes)
        return bytes.count > start + 1 && bytes[start] & Format.someJournal != 0 && bytes[start + 1] == 1
    }

    /// The hash of an encoded record. If its only version is a journal, the entries are excluded, because the mark
    /// already contains their checksum. A tail thus has the same hash as the whole journal.
    public static func hash(_ record: ByteBuffer, seed: UInt64) -> UInt64 {
        record.withUnsafeReadableBytes { bytes in
            guard self.isJournal(bytes), let journal = try? Siblings(encoded: record) else {
                return StableHash.xxh3(bytes, seed: seed)
            }
            return StableHash.xxh3(journal.withoutValues().encoded, seed: seed)
        }
    }

    /// The value that a reader of a bucket with `conflicts=lww` sees, as a slice of `buffer`. Nil for a tombstone or a
    /// malformed record. Expiry is ignored. Does not allocate in the usual case of one version.
    public static func latestValue(of buffer: ByteBuffer) -> ByteBuffer? { self.latest(of: buffer)?.value }

    /// Like `latestValue(of:)`, but also reports whether the value is a collection.
    public static func latest(of buffer: ByteBuffer) -> (value: ByteBuffer, isCollection: Bool)? {
        var rest = ByteReader(buffer)
        guard let summary = try? self.readSummary(from: &rest) else { return nil }
        guard summary.versionCount == 1 else {
            rest = ByteReader(buffer)
            return (try? Siblings(decoding: &rest))?.showingLatest().versions.first.map {
                ($0.value, $0.collectionKind != nil)
            }
        }
        // Skip the context and the two integers of the dot. The content follows.
        guard VersionVector.skip(in: &rest), (try? rest.readVarint()) != nil, (try? rest.readVarint()) != nil
        else { return nil }
        return Version.value(inContent: &rest)
    }

    /// The latest timestamp in an encoded record, or nil for a tombstone or a malformed record. Does not allocate for a
    /// single version.
    public static func latestTime(of buffer: ByteBuffer) -> HybridTime? {
        var latest: HybridTime?
        let isValid = self.allContents(of: buffer) { content in
            guard let time = try? content.readFixed(as: UInt64.self) else { return false }
            latest = max(latest ?? .zero, HybridTime(rawValue: time))
            return true
        }
        return isValid ? latest : nil
    }

    /// A time by which all fields of the hash in an encoded record have expired. Nil for any other record, and if the key
    /// itself expires by then. Does not allocate for a single version.
    public static func fieldsEnd(of buffer: ByteBuffer) -> UInt64? {
        var last: UInt64?
        let allEnd = self.allContents(of: buffer) { content in
            guard let (flags, expiry) = try? Version.readExpiry(from: &content), flags & Format.metadata != 0,
                let metadata = try? VersionMetadata(decoding: &content)
            else { return false }
            if metadata.isEnding { return true }
            guard let end = metadata.fieldsEnd, end < expiry ?? .max else { return false }
            last = max(last ?? 0, end)
            return true
        }
        return allEnd ? last : nil
    }

    /// Whether a version of an encoded record may have terms. Does not allocate for a single version.
    public static func hasTerms(_ record: ByteBuffer) -> Bool {
        !self.allContents(of: record) { content in
            guard let (flags, _) = try? Version.readExpiry(from: &content) else { return false }
            return flags & Format.metadata == 0 || (try? VersionMetadata.skip(in: &content))?.hasTerms == false
        }
    }

    /// The earliest expiry in an encoded record, or nil if it has none or is malformed. Does not allocate for a single
    /// version.
    public static func earliestExpiry(of buffer: ByteBuffer) -> WallTime? {
        var earliest: UInt64?
        let isValid = self.allContents(of: buffer, ifExpiring: true) { content in
            guard let (_, expiry) = try? Version.readExpiry(from: &content) else { return false }
            if let expiry { earliest = min(earliest ?? .max, expiry) }
            return true
        }
        return isValid ? earliest.map { WallTime(milliseconds: $0) } : nil
    }

    /// Whether a version of an encoded record has expired by `time`, or is a hash, whose fields may have.
    public static func mayHaveExpired(_ record: ByteBuffer, by time: WallTime) -> Bool {
        record.readableBytes > 0
            && !self.allContents(of: record) { content in
                guard let (flags, expiry) = try? Version.readExpiry(from: &content), expiry ?? .max > time.milliseconds
                else { return false }
                return flags & Format.metadata == 0
                    || (try? VersionMetadata.skip(in: &content))?.collectionKind != .hash
            }
    }

    /// Whether `test` accepts what follows the dot of each version. False for a malformed record and, with `ifExpiring`,
    /// for a record without an expiry.
    @inline(__always)
    private static func allContents(of buffer: ByteBuffer, ifExpiring: Bool = false, _ test: (inout ByteReader) -> Bool)
        -> Bool
    {
        var rest = ByteReader(buffer)
        guard let summary = try? self.readSummary(from: &rest), summary.hasExpiry || !ifExpiring,
            VersionVector.skip(in: &rest)
        else { return false }
        for place in 0..<summary.versionCount {
            guard (try? rest.readVarint()) != nil, (try? rest.readVarint()) != nil else { return false }
            var content = rest
            guard test(&content) else { return false }
            if place + 1 < summary.versionCount, Version.value(inContent: &rest) == nil { return false }
        }
        return true
    }

    private static func readSummary(from buffer: inout ByteReader) throws(DecodeError) -> SiblingsSummary {
        var flags = try buffer.readFixed(as: UInt8.self)
        if flags == Ballots.firstByte {
            _ = try buffer.skipCounted(bytesMax: Ballots.bytesMax)
            flags = try buffer.readFixed(as: UInt8.self)
        }
        guard flags & ~(Format.someExpiry | Format.someJournal) == Format.version else {
            throw .invalid(field: "siblings format")
        }
        let count = try buffer.readVarint()
        guard count <= UInt64(self.siblingsDecodedMax) else {
            throw .tooMany(count: count, countMax: UInt64(self.siblingsDecodedMax))
        }
        let hasExpiry = flags & Format.someExpiry != 0
        if flags != Format.version, count == 0 { throw .invalid(field: "siblings flags") }
        return SiblingsSummary(
            versionCount: Int(count), hasExpiry: hasExpiry, hasJournal: flags & Format.someJournal != 0)
    }

    private static func readDot(
        from buffer: inout ByteReader, within context: VersionVector
    ) throws(DecodeError) -> Dot {
        let index = try buffer.readVarint()
        let counter = try buffer.readVarint()
        guard index < UInt64(context.entries.count) else { throw .invalid(field: "sibling actor") }
        let latest = context.entries[Int(index)]
        guard counter >= 1, counter <= latest.counter else { throw .invalid(field: "sibling counter") }
        return Dot(node: latest.node, counter: counter)
    }
}

extension Version {
    public var outline: VersionOutline {
        VersionOutline(hasExpiry: self.expiry != nil, hasIndexedMetadata: self.metadata.summary.isIndexed)
    }

    /// An upper bound on the encoded size, including the dot.
    var encodedBytesMax: Int {
        49 + (self.metadata.isEmpty ? 0 : self.metadata.encodedBytesMax) + self.value.readableBytes
    }

    fileprivate func encode(within context: VersionVector, into buffer: inout ByteWriter) {
        buffer.writeVarint(UInt64(context.position(of: self.dot.node)))
        buffer.writeVarint(self.dot.counter)
        self.encodeContent(into: &buffer)
    }

    /// Appends everything except the dot: time (8 bytes), flags, the optional expiry and metadata, and the value.
    func encodeContent(into buffer: inout ByteWriter) {
        let hasMetadata = !self.metadata.isEmpty
        buffer.writeInteger(self.time.rawValue)
        buffer.writeInteger((self.expiry == nil ? 0 : Format.expiry) | (hasMetadata ? Format.metadata : 0))
        if let expiry = self.expiry { buffer.writeVarint(expiry.milliseconds) }
        if hasMetadata { self.metadata.encode(into: &buffer) }
        buffer.writeCounted(self.value)
    }

    /// Reads what `encodeContent` wrote.
    init(dot: Dot, decodingContent buffer: inout ByteReader) throws(DecodeError) {
        let time = HybridTime(rawValue: try buffer.readFixed(as: UInt64.self))
        let (flags, expiry) = try Self.readFlagsAndExpiry(from: &buffer)
        var metadata = VersionMetadata.none
        if flags & Format.metadata != 0 {
            let before = buffer.readableBytes
            let summary = try Self.skipMetadata(in: &buffer)
            metadata = VersionMetadata(encoded: buffer.slice(ofLast: before - buffer.readableBytes), summary)
        }
        let value = try buffer.readCounted(bytesMax: Self.valueBytesMax)
        self.init(
            dot: dot, time: time, expiry: expiry.map { WallTime(milliseconds: $0) }, metadata: metadata, value: value)
    }

    /// Reads what `encodeContent` wrote before the metadata, and skips the time.
    @inline(__always)
    fileprivate static func readExpiry(from buffer: inout ByteReader) throws(DecodeError) -> (
        flags: UInt8, expiry: UInt64?
    ) {
        _ = try buffer.readFixed(as: UInt64.self)
        return try self.readFlagsAndExpiry(from: &buffer)
    }

    @inline(__always)
    private static func readFlagsAndExpiry(from buffer: inout ByteReader) throws(DecodeError) -> (
        flags: UInt8, expiry: UInt64?
    ) {
        let flags = try buffer.readFixed(as: UInt8.self)
        guard flags & ~(Format.expiry | Format.metadata) == 0 else { throw .invalid(field: "version flags") }
        return (flags, flags & Format.expiry == 0 ? nil : try buffer.readVarint())
    }

    @inline(__always)
    fileprivate static func skipMetadata(in buffer: inout ByteReader) throws(DecodeError) -> VersionMetadata.Summary {
        let before = buffer.readableBytes
        let summary = try VersionMetadata.skip(in: &buffer)
        // Empty metadata would otherwise have two encodings.
        guard before - buffer.readableBytes > VersionMetadata.none.encodedBytesMax else {
            throw .invalid(field: "version flags")
        }
        return summary
    }

    /// Extracts the value from what `encodeContent` wrote, skipping most other fields. Nil for malformed input.
    static func value(inContent buffer: inout ByteReader) -> (value: ByteBuffer, isCollection: Bool)? {
        guard let (flags, _) = try? self.readExpiry(from: &buffer) else { return nil }
        var isCollection = false
        if flags & Format.metadata != 0 {
            guard let metadata = try? VersionMetadata(decoding: &buffer) else { return nil }
            isCollection = Collection.Kind(metadata) != nil
        }
        return (try? buffer.readCounted(bytesMax: Self.valueBytesMax)).map { ($0, isCollection) }
    }

    /// Whether the encoded content of `self` sorts before that of `other`. Replicas use this order to choose between
    /// two values with the same dot. It allocates, but runs only in that error case.
    func contentPrecedes(_ other: Version) -> Bool {
        var mine = ByteWriter()
        var theirs = ByteWriter()
        self.encodeContent(into: &mine)
        other.encodeContent(into: &theirs)
        return mine.finish().readableBytesView.lexicographicallyPrecedes(theirs.finish().readableBytesView)
    }
}
