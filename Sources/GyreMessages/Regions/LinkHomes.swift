package import GyreBase

/// The value of `gyre region add --home`.
package enum HomeChoice: Field, Hashable, Sendable {
    /// Strict buckets get no home region, so every region may write them.
    case activeActive
    /// The home region of the strict buckets.
    case region(String)

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .activeActive: writer.write(String?.none)
        case .region(let name): writer.write(String?.some(name))
        }
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        let name = try String?(decoding: &reader)
        self = name.map(Self.region) ?? .activeActive
    }
}

/// The facts about a cluster from which a first link chooses the home region of the strict buckets.
package struct LinkStrictness: Field, Hashable, Sendable {
    package var strictBuckets: [BucketName]
    package var hasKeys: Bool
    /// Whether the cluster is already linked to another region.
    package var isLinked: Bool
    /// Whether that link was made with `--home none`.
    package var isActiveActive: Bool

    package init(strictBuckets: [BucketName], hasKeys: Bool, isLinked: Bool, isActiveActive: Bool) {
        self.strictBuckets = strictBuckets
        self.hasKeys = hasKeys
        self.isLinked = isLinked
        self.isActiveActive = isActiveActive
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(self.strictBuckets, self.hasKeys, self.isLinked, self.isActiveActive)
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(
            strictBuckets: reader.read(), hasKeys: reader.read(), isLinked: reader.read(),
            isActiveActive: reader.read())
    }
}

/// The home regions that both clusters store together with a first link.
package struct LinkHomes: Field, Hashable, Sendable {
    /// The records of the buckets that get a home, sorted by name.
    package let records: [BucketRecord]
    /// Whether the operator has chosen `--home none`.
    package let isActiveActive: Bool

    package init(records: [BucketRecord], isActiveActive: Bool) {
        self.records = records
        self.isActiveActive = isActiveActive
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.records, self.isActiveActive) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(records: reader.read(), isActiveActive: reader.read())
        guard zip(self.records, self.records.dropFirst()).allSatisfy({ $0.name < $1.name }) else {
            throw BucketRecord.disorder
        }
    }
}
