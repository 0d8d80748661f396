package import GyreBase
package import NIOCore

/// The three dates by which a version meets its siblings (docs/internals/causality.md#merging). Pure value.
struct Lifetime {
    /// That of the latest `SET` or addition.
    var date: HybridTime
    /// That of the `SET` or the creation of the key.
    var born: HybridTime
    /// When it was given its TTL, or none.
    var given: HybridTime
    /// Whether its collection has numbers, hidden or not, and whether it has hidden ones.
    var (hasNumbers, hasHidden) = (false, false)
    /// Whether its value is a HyperLogLog that was added to. Its tally then has an increment of 0 for each addition.
    var isHyperLogLog = false
    /// Whether it has hidden numbers, and each entry of its journal lists those of the members that it changes.
    var listsHidden = false

    init(_ date: HybridTime) { (self.date, self.born, self.given) = (date, date, date) }

    /// Where the field is missing, all three are the version's time.
    init(_ version: Version) {
        self.init(version.time)
        guard !version.metadata.isEmpty else { return }
        guard let lifetime = Lifetime(version.metadata) else {
            self.hasNumbers = [.hash, .sorted].contains(version.collectionKind)
            return
        }
        self = lifetime
    }

    /// Returns nil if the field is missing.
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
    }

    var encoded: ByteBuffer {
        var writer = ByteWriter(capacity: 25)
        let numbers: UInt8 = (self.hasNumbers ? 1 : 0) | (self.hasHidden ? 2 : 0) | (self.listsHidden ? 8 : 0)
        writer.writeInteger(self.isHyperLogLog ? numbers | 4 : numbers)
        writer.writeInteger(self.date.rawValue)
        writer.writeInteger(self.born.rawValue)
        writer.writeInteger(self.given.rawValue)
        return writer.finish()
    }
}

extension WallTime {
    /// The expiry of end marks and retired versions: no clock shows them.
    package static let ended = WallTime(milliseconds: 0)
}

extension Version {
    /// Whether it is an end mark or retired.
    package var isEnded: Bool { self.expiry == .ended }

    /// Whether it is a plain put, whose writer has not read the key.
    package var isSet: Bool { !self.metadata.hasControls && self.collectionKind == nil }

    /// Whether its collection may have numbers, which a write that removes them has to keep hidden.
    package var mayHaveNumbers: Bool { Lifetime(self).hasNumbers }

    /// When a retired version expired, and whether it has lost its value.
    var retirement: (expiry: UInt64, isStripped: Bool)? {
        guard self.isEnded, var field = self.metadata.control(.retired) else { return nil }
        return field.readMultipleIntegers(as: (UInt64, UInt8).self).map { ($0, $1 != 0) }
    }

    /// What every owner makes of it long after its expiry. A text gives up its bytes, since an `EXPIRE` elsewhere has a copy of its own.
    fileprivate var retired: Version {
        let isStripped =
            self.collectionKind == nil && Counter.number(self.value) == nil && !Lifetime(self).isHyperLogLog
        var field = ByteBuffer()
        field.writeMultipleIntegers(self.expiry?.milliseconds ?? 0, isStripped ? 1 : 0 as UInt8)
        let metadata = (isStripped ? self.metadata.head : self.metadata).replacing([.retired], by: [(.retired, field)])
        return Version(
            dot: self.dot, time: self.time, expiry: .ended, metadata: metadata,
            value: isStripped ? ByteBuffer() : self.value)
    }
}

extension Siblings {
    /// Whether a round may drop them. Owners drop one after the other; of two siblings, a new write could supersede the one that hides the other.
    package var isDroppable: Bool { self.versions.count <= 1 && self.versions.allSatisfy(\.isEnded) }

    /// Whether they have no date of the last three seconds. A locked write is dated back, and must still come after a `SET` that another owner
    /// has not dropped yet.
    package func hasRested(at now: WallTime) -> Bool {
        self.versions.allSatisfy { max($0.time, Lifetime($0).date).wall.milliseconds + 3_000 <= now.milliseconds }
    }

    /// As `hidingExpired`, but these versions stay, retired.
    package func retiringExpired(at wall: WallTime, datedSince date: WallTime?) -> Siblings {
        self.with(
            versions: self.versions.map { !$0.isEnded && $0.isExpired(at: wall, datedSince: date) ? $0.retired : $0 })
    }

    /// Whether encoded siblings are a tombstone, or have only end marks and retired versions.
    package static func isEnded(_ record: ByteBuffer) -> Bool {
        guard let count = self.versionCount(of: record) else { return false }
        return count == 0
            || self.earliestExpiry(of: record) == .ended
                && (count == 1 || (try? Siblings(encoded: record))?.versions.allSatisfy(\.isEnded) ?? false)
    }

    /// Whether encoded siblings are collections that merge by the rules. Only their join says whether a member is left.
    package static func awaitJoin(_ record: ByteBuffer) -> Bool {
        guard let versions = try? Siblings(encoded: record).versions, versions.count > 1 else { return false }
        return versions.contains { $0.collectionKind != nil && $0.metadata.control(.lifetime) != nil }
    }

    /// Whether encoded siblings are one collection with hidden numbers.
    package static func hideNumbers(_ record: ByteBuffer) -> Bool {
        Siblings(journal: record)?.versions.first.map { Lifetime($0).hasHidden } ?? false
    }
}
