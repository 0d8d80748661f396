public import GyreBase
public import NIOCore

/// The three timestamps that determine how a version merges with its siblings (docs/internals/causality.md#merging).
struct Lifetime {
    /// The write time: when the key was last set, incremented or given a member.
    var date: HybridTime
    /// The creation time: the time of the `SET` or other write that created the key.
    var born: HybridTime
    /// The TTL time: when the TTL was last set or cleared.
    var given: HybridTime
    /// Whether the collection has incremented members, and whether it has `HiddenNumbers`.
    var (hasNumbers, hasHidden) = (false, false)
    /// Whether the value is a HyperLogLog to which elements were added. Its `Counter` records each such write as an
    /// increment of 0.
    var isHyperLogLog = false
    /// Whether the collection has `HiddenNumbers`, and each journal entry includes them for the members that it
    /// changes.
    var listsHidden = false
    /// Whether the value is a hash that has fields, none of which expires.
    var hasPermanentFields = false

    init(_ date: HybridTime) { (self.date, self.born, self.given) = (date, date, date) }

    /// If the version has no lifetime field, all three timestamps are the version's time.
    init(_ version: Version) {
        self.init(version.time)
        guard !version.metadata.isEmpty else { return }
        guard let lifetime = Lifetime(version.metadata) else {
            self.hasNumbers = [.hash, .sorted].contains(version.collectionKind)
            return
        }
        self = lifetime
    }

    /// Decodes the `lifetime` control field. Returns nil if the field is missing.
    init?(_ metadata: VersionMetadata) {
        var field = metadata.control(.lifetime)
        guard let (flags, date, born, given) = field?.readMultipleIntegers(as: (UInt8, UInt64, UInt64, UInt64).self)
        else { return nil }
        self.date = HybridTime(rawValue: date)
        self.born = HybridTime(rawValue: born)
        self.given = HybridTime(rawValue: given)
        self.hasNumbers = flags & 1 != 0
        self.hasHidden = flags & 2 != 0
        self.isHyperLogLog = flags & 4 != 0
        self.listsHidden = flags & 8 != 0
        self.hasPermanentFields = flags & 16 != 0
    }

    var encoded: ByteBuffer {
        var writer = ByteWriter(capacity: 25)
        self.encode(into: &writer)
        return writer.finish()
    }

    func encode(into writer: inout ByteWriter) {
        let numbers: UInt8 = (self.hasNumbers ? 1 : 0) | (self.hasHidden ? 2 : 0) | (self.listsHidden ? 8 : 0)
        let contents: UInt8 = (self.isHyperLogLog ? 4 : 0) | (self.hasPermanentFields ? 16 : 0)
        writer.writeInteger(numbers | contents)
        writer.writeInteger(self.date.rawValue)
        writer.writeInteger(self.born.rawValue)
        writer.writeInteger(self.given.rawValue)
    }
}

extension WallTime {
    /// The expiry of delete markers and retired versions. It is in the past on every clock.
    public static let ended = WallTime(milliseconds: 0)
}

extension Version {
    /// Whether the version is a delete marker, or expired long ago and was reduced to its `retired` form.
    public var isEnded: Bool { self.expiry == .ended }

    /// Whether this version is a plain put, whose writer has not read the key.
    public var isSet: Bool { !self.metadata.hasControls && self.collectionKind == nil }

    /// Whether the collection may have incremented members. A write that removes them must keep `HiddenNumbers`.
    public var mayHaveNumbers: Bool { Lifetime(self).hasNumbers }

    /// Whether the writer has noted that this hash has fields, none of which expires. A join of siblings has no such note.
    public var hasPermanentFields: Bool { Lifetime(self.metadata)?.hasPermanentFields ?? false }

    /// The original expiry of a retired version, and whether its value was dropped.
    var retirement: (expiry: UInt64, isStripped: Bool)? {
        guard self.isEnded, var field = self.metadata.control(.retired) else { return nil }
        return field.readMultipleIntegers(as: (UInt64, UInt8).self).map { ($0, $1 != 0) }
    }

    /// The form to which every owner reduces a version long after its expiry. A non-numeric string is dropped, which is
    /// safe because a concurrent `EXPIRE` carries its own copy.
    fileprivate var retired: Version {
        let isStripped =
            self.collectionKind == nil && Counter.number(self.value) == nil && !Lifetime(self).isHyperLogLog
        var field = ByteBuffer()
        field.writeMultipleIntegers(self.expiry?.milliseconds ?? 0, isStripped ? 1 : 0 as UInt8)
        let metadata =
            isStripped
            ? self.metadata.head.replacing([.retired, .origin], by: [(.retired, field)])
            : self.metadata.replacing([.retired], by: [(.retired, field)])
        return Version(
            dot: self.dot, time: self.time, expiry: .ended, metadata: metadata,
            value: isStripped ? ByteBuffer() : self.value)
    }
}

extension Siblings {
    /// Whether garbage collection may drop the record. A record with siblings is kept. Owners drop a record at
    /// different times, so a write in between could supersede only the winning sibling and make the other one visible
    /// again.
    public var isDroppable: Bool { self.versions.count <= 1 && self.versions.allSatisfy(\.isEnded) }

    /// Whether all timestamps are at least three seconds old, which a record must be before it is dropped. A later
    /// write under a lock gets a backdated timestamp. That must still be later than any `SET` in this record, because
    /// another owner may not have dropped the record yet.
    public func hasRested(at now: WallTime) -> Bool {
        self.versions.allSatisfy { max($0.time, Lifetime($0).date).wall.milliseconds + 3_000 <= now.milliseconds }
    }

    /// Like `hidingExpired`, but retires the expired versions instead of removing them.
    public func retiringExpired(at wall: WallTime, datedSince date: WallTime?) -> Siblings {
        self.with(
            versions: self.versions.map { !$0.isEnded && $0.isExpired(at: wall, datedSince: date) ? $0.retired : $0 })
    }

    /// Whether an encoded record is a tombstone, or has only delete markers and retired versions.
    public static func isEnded(_ record: ByteBuffer) -> Bool {
        guard let summary = try? self.peek(record) else { return false }
        let count = summary.versionCount
        return count == 0
            || summary.hasExpiry && self.earliestExpiry(of: record) == .ended
                && (count == 1 || (try? Siblings(encoded: record))?.versions.allSatisfy(\.isEnded) ?? false)
    }

    /// Whether an encoded record has sibling collections that follow the `lww` merge rules. Only their join shows
    /// whether any member remains.
    public static func awaitJoin(_ record: ByteBuffer) -> Bool {
        guard let versions = try? Siblings(encoded: record).versions, versions.count > 1 else { return false }
        return versions.contains { $0.collectionKind != nil && $0.metadata.has(.lifetime) }
    }

    /// Whether the only version of an encoded record is a collection that has `HiddenNumbers`.
    public static func hideNumbers(_ record: ByteBuffer) -> Bool {
        Siblings(journal: record)?.versions.first.map { Lifetime($0).hasHidden } ?? false
    }
}
