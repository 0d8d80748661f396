public import GyreBase

/// One fact about strict keys that all nodes of a cluster store. Linked regions do not share these records.
///
/// The state is a counter that only grows, so the merge keeps the larger one
/// (docs/internals/strict-keys.md#bucket-properties).
public struct StrictnessRecord: Hashable, Sendable {
    /// The subject of a record.
    public enum Name: Hashable, Comparable, Sendable {
        /// The `strict-redis` setting. An odd counter means on.
        case redisSetting
        /// The guarantee of one bucket. The counter cycles through the values of `Phase`.
        case bucket(BucketName)
        /// Whether the regions were linked with `--home none`. An odd counter means yes.
        case activeActive
    }

    /// The progress of a bucket's switch to strict keys.
    public enum Phase: UInt64, CaseIterable, Sendable {
        /// Some node may write the bucket without ballots.
        case notStrict = 0
        /// All nodes use ballots, but earlier writes may still be missing on some owners.
        case switching = 1
        /// The guarantee holds.
        case inForce = 2
    }

    /// The largest allowed counter, which is never reached in practice. The value is chosen so that it decodes as off
    /// for `redisSetting`, and as `Phase.notStrict` for a bucket.
    public static let counterMax: UInt64 = 6 << 59

    public let name: Name
    /// 0 stands for a record that was never written.
    public let counter: UInt64

    /// Creates a record; the counter is limited to `counterMax`.
    public init(name: Name, counter: UInt64) {
        self.name = name
        self.counter = min(counter, Self.counterMax)
    }

    /// Whether the setting is on. Not valid for a `bucket` record.
    public var isOn: Bool { !self.counter.isMultiple(of: 2) }

    /// The bucket's phase. Valid only for a `bucket` record.
    public var phase: Phase { Phase.allCases[Int(self.counter % Self.phaseCount)] }

    /// Returns this record of a setting with its counter advanced to mean `isOn`. The counter increases even if the
    /// setting is unchanged.
    public func turned(on isOn: Bool) -> Self {
        Self(name: self.name, counter: self.counter + (isOn == self.isOn ? 2 : 1))
    }

    /// Returns this `bucket` record with its counter advanced to `phase`. The counter is unchanged if the record is
    /// already in that phase.
    public func advanced(to phase: Phase) -> Self {
        let steps = (phase.rawValue + Self.phaseCount - self.phase.rawValue) % Self.phaseCount
        return Self(name: self.name, counter: self.counter + steps)
    }

    /// A stable hash of the name and the counter.
    public var fingerprint: UInt64 {
        var buffer = ByteWriter()
        self.encode(into: &buffer)
        return StableHash.xxh3(buffer.finish())
    }

    private static let phaseCount = UInt64(Phase.allCases.count)
}

extension StrictnessRecord: GossipedRecord {
    private enum Kind {
        // On the wire and on disk; never renumber.
        static let redisSetting: UInt8 = 1
        static let bucket: UInt8 = 2
        static let activeActive: UInt8 = 3
    }

    /// The maximum number of records: one for each setting, each Redis database and each bucket that can have
    /// properties.
    public static let countMax = 2 + BucketName.redisDatabases.count + BucketRecord.countMax
    /// The minimum encoded size of a record: the kind and the counter.
    public static let encodedBytesMin = 2
    /// The error for records that are not sorted by name.
    public static let disorder = DecodeError.invalid(field: "strictness order")

    /// Always false, because a bucket's counter must not start again.
    public var isRemoved: Bool { false }

    /// The record with the larger counter.
    public func merged(with other: Self) -> Self { self.counter < other.counter ? other : self }

    /// Appends the kind, the bucket if there is one, and the counter as a varint.
    public func encode(into buffer: inout ByteWriter) {
        switch self.name {
        case .redisSetting: buffer.writeInteger(Kind.redisSetting)
        case .activeActive: buffer.writeInteger(Kind.activeActive)
        case .bucket(let bucket):
            buffer.writeInteger(Kind.bucket)
            bucket.encode(into: &buffer)
        }
        buffer.writeVarint(self.counter)
    }

    /// Reads what `encode` wrote.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let name: Name
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.redisSetting: name = .redisSetting
        case Kind.activeActive: name = .activeActive
        case Kind.bucket: name = .bucket(try BucketName(decoding: &buffer))
        default: throw .invalid(field: "strictness record")
        }
        let counter = try buffer.readVarint()
        guard (1...Self.counterMax).contains(counter) else { throw .invalid(field: "strictness counter") }
        self.init(name: name, counter: counter)
    }
}
