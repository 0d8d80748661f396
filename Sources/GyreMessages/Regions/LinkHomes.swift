public import GyreBase

/// The value of `gyre region add --home`.
public enum HomeChoice: Field, Hashable, Sendable {
    /// Strict buckets get no home region, so every region may write them.
    case activeActive
    /// The home region of the strict buckets.
    case region(String)

    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .activeActive: writer.write(String?.none)
        case .region(let name): writer.write(String?.some(name))
        }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        let name = try String?(decoding: &reader)
        self = name.map(Self.region) ?? .activeActive
    }
}

/// The facts about a cluster from which a first link chooses the home region of the strict buckets.
public struct LinkStrictness: Field, Hashable, Sendable {
    public var strictBuckets: [BucketName]
    public var hasKeys: Bool
    /// Whether the cluster is already linked to another region.
    public var isLinked: Bool
    /// Whether that link was made with `--home none`.
    public var isActiveActive: Bool

    public init(strictBuckets: [BucketName], hasKeys: Bool, isLinked: Bool, isActiveActive: Bool) {
        self.strictBuckets = strictBuckets
        self.hasKeys = hasKeys
        self.isLinked = isLinked
        self.isActiveActive = isActiveActive
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.strictBuckets, self.hasKeys, self.isLinked, self.isActiveActive)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(
            strictBuckets: reader.read(), hasKeys: reader.read(), isLinked: reader.read(),
            isActiveActive: reader.read())
    }
}

/// The home regions that both clusters store together with a first link.
public struct LinkHomes: Field, Hashable, Sendable {
    /// The records of the buckets that get a home, sorted by name.
    public let records: [BucketRecord]
    /// Whether the operator has chosen `--home none`.
    public let isActiveActive: Bool

    public init(records: [BucketRecord], isActiveActive: Bool) {
        self.records = records
        self.isActiveActive = isActiveActive
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.records, self.isActiveActive) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(records: reader.read(), isActiveActive: reader.read())
        guard zip(self.records, self.records.dropFirst()).allSatisfy({ $0.name < $1.name }) else {
            throw BucketRecord.disorder
        }
    }
}
