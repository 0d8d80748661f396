public import GyreBase
public import GyreCausality

/// An acknowledged write, as it is reported to blocked clients and keyspace notifications.
public struct Change: Hashable, Sendable {
    /// What the write did.
    public enum Kind: Hashable, Sendable {
        /// Stored a value.
        case set(hasTTL: Bool)
        /// Added to a counter.
        case incremented
        /// Changed members of a collection.
        case members(Collection.Kind)
        /// Deleted the key.
        case deleted
    }

    public let id: RequestID
    public let name: ObjectName
    public let kind: Kind

    /// Describes the effect of `write`.
    public init(_ write: WriteRequest) {
        (self.id, self.name) = (write.id, write.name)
        guard case .put(let put) = write, !put.metadata.isEnding else {
            self.kind = .deleted
            return
        }
        self.kind =
            Collection.Kind(put.metadata).map(Kind.members)
            ?? (put.metadata.increment != nil ? .incremented : .set(hasTTL: put.hasTimeToLive))
    }

    /// Describes a write that came from another region. `version` is the latest version of the key, if there is one.
    public init(received version: Version?, of name: ObjectName) {
        (self.id, self.name) = (RequestID(client: 0, sequence: 0), name)
        guard let version, !version.isEnded else {
            self.kind = .deleted
            return
        }
        self.kind = version.collectionKind.map(Kind.members) ?? .set(hasTTL: version.expiry != nil)
    }

    /// Whether a put with this metadata may add an element that a blocked client is waiting for.
    public static func mayUnblock(_ metadata: VersionMetadata) -> Bool { Collection.Kind(metadata)?.isQueue ?? false }
}

extension Collection.Kind {
    /// Whether clients can block until a collection of this type has a member.
    public var isQueue: Bool { self == .list || self == .sorted }
}
