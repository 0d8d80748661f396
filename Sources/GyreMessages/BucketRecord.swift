public import GyreBase
import NIOCore

/// The version of a change to a bucket. Versions are ordered by counter and then by node.
public struct BucketVersion: Hashable, Comparable, Sendable {
    /// One more than the counter of the record that the change replaced; 0 if no property was ever set.
    public let counter: UInt64
    /// The node that accepted the change.
    public let node: NodeID

    public init(counter: UInt64, node: NodeID) {
        self.counter = counter
        self.node = node
    }

    /// Later versions are greater.
    public static func < (a: Self, b: Self) -> Bool { (a.counter, a.node) < (b.counter, b.node) }
}

/// The properties of one bucket, each with the version of its last change.
///
/// A bucket whose properties were reset keeps an empty record, because an older one could otherwise come back.
public struct BucketRecord: Hashable, Sendable {
    public let name: BucketName
    public private(set) var properties: BucketProperties
    /// One version for each `BucketProperties.Key`, in the order of the keys.
    private(set) var versions: [BucketVersion]

    /// The hard limit on records in a table or a message. Requests to add a record are refused at a lower limit, but
    /// merging the tables of two nodes can exceed that lower limit.
    public static let countMax = 4_096

    /// A record in which all properties, whether set or not, have the same version.
    public init(name: BucketName, properties: BucketProperties, version: BucketVersion) {
        let versions = BucketProperties.Key.allCases.map { _ in version }
        self.init(name: name, properties: properties, versions: versions)
    }

    init(name: BucketName, properties: BucketProperties, versions: [BucketVersion]) {
        precondition(versions.count == BucketProperties.Key.allCases.count, "each property has one version")
        self.name = name
        self.properties = properties
        self.versions = versions
    }

    /// The version of the latest change.
    public var version: BucketVersion { self.versions.reduce(self.versions[0]) { max($0, $1) } }

    /// Whether all properties were reset.
    public var isRemoved: Bool { self.properties.isEmpty }

    /// Whether the properties have different versions.
    public var hasPropertyVersions: Bool { self.versions.contains { $0 != self.versions[0] } }

    /// The record for clients, in which all properties have the version of the latest change.
    public var withoutPropertyVersions: BucketRecord {
        BucketRecord(name: self.name, properties: self.properties, version: self.version)
    }

    /// Whether `home` is the only property that is set, as after a link for most Redis databases.
    public var hasOnlyHome: Bool { self.properties.home != nil && self.withoutHome.isRemoved }

    /// A copy without the `home` property, for backups.
    public var withoutHome: BucketRecord {
        var record = self
        record.properties.home = nil
        return record
    }

    /// Returns the record with the new `properties`. Only properties whose value changes get the new `version`, so
    /// setting a property to its current value cannot undo a concurrent change.
    public func changed(to properties: BucketProperties, version: BucketVersion) -> BucketRecord {
        var record = self
        record.properties = properties
        for key in BucketProperties.Key.allCases where properties.only(key) != self.properties.only(key) {
            record.versions[key.rawValue] = version
        }
        return record
    }

    /// Takes each property from the record that has its later version. Commutative, associative and idempotent.
    public func merged(with other: BucketRecord) -> BucketRecord {
        if self == other { return self }
        var record = self
        for key in BucketProperties.Key.allCases where self.loses(key, to: other) {
            record.properties.copy(key, from: other.properties)
            record.versions[key.rawValue] = other.versions[key.rawValue]
        }
        return record
    }

    /// Whether `other` has the later version of a property. If a disk has lost synced data, equal versions can have
    /// different values. The value whose encoding sorts last then wins, so that all nodes agree.
    private func loses(_ key: BucketProperties.Key, to other: BucketRecord) -> Bool {
        let version = self.versions[key.rawValue]
        let otherVersion = other.versions[key.rawValue]
        if version != otherVersion { return version < otherVersion }
        let bytes = self.properties.only(key).encoded.readableBytesView
        return bytes.lexicographicallyPrecedes(other.properties.only(key).encoded.readableBytesView)
    }
}

extension BucketProperties {
    /// Identifies one property. The order of the cases is part of the encoding of a record.
    enum Key: Int, CaseIterable {
        case reads
        case writes
        case primaryReads
        case primaryWrites
        case siblings
        case timeToLive
        case sloppy
        case home
    }

    fileprivate mutating func copy(_ key: Key, from other: BucketProperties) {
        switch key {
        case .reads: self.reads = other.reads
        case .writes: self.writes = other.writes
        case .primaryReads: self.primaryReads = other.primaryReads
        case .primaryWrites: self.primaryWrites = other.primaryWrites
        case .siblings: self.siblings = other.siblings
        case .timeToLive: self.timeToLiveMilliseconds = other.timeToLiveMilliseconds
        case .sloppy: self.sloppy = other.sloppy
        case .home: self.home = other.home
        }
    }

    /// Returns a copy in which every property except `key` is unset.
    fileprivate func only(_ key: Key) -> BucketProperties {
        var properties = BucketProperties()
        properties.copy(key, from: self)
        return properties
    }

    fileprivate var encoded: ByteBuffer {
        var writer = ByteWriter()
        self.encode(into: &writer)
        return writer.finish()
    }
}
