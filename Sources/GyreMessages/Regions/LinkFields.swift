public import GyreBase
public import GyreCausality
public import GyreRing

/// Identifies one run of a node's process. `floor` is the highest dot counter that the node had reserved on disk when
/// it started.
public struct NodeIncarnation: Field, Hashable, Sendable {
    public var number: UInt64
    public var floor: UInt64

    public init(number: UInt64, floor: UInt64) {
        (self.number, self.floor) = (number, floor)
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.number, self.floor) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(number: reader.read(), floor: reader.read())
    }
}

/// The first message that each end sends on a connection between regions.
public struct LinkHello: Field, Hashable, Sendable {
    public var node: NodeID
    /// The `name` of the sender's `RegionRecord`.
    public var region: UInt64
    public var table: [RegionRecord]
    /// The name of the region that an operator is linking with this connection; empty for an existing link.
    public var invites: String
    public var partitions: UInt64
    /// The newest format that the sender can read.
    public var format: UInt64
    /// The format that the receiver must be able to read.
    public var diskFormat: UInt64
    /// The sender's `LinkAccess` as text.
    public var access: String
    /// The sender's most recent incarnations, with the current one last.
    public var incarnations: [NodeIncarnation]
    /// If two nodes have two connections to each other, this number decides which one is kept.
    public var tieBreaker: UInt64

    public init(
        node: NodeID, region: UInt64, table: [RegionRecord], invites: String, partitions: UInt64, format: UInt64,
        diskFormat: UInt64, access: String, incarnations: [NodeIncarnation], tieBreaker: UInt64
    ) {
        (self.node, self.region, self.table, self.invites) = (node, region, table, invites)
        (self.partitions, self.format, self.diskFormat, self.access) = (partitions, format, diskFormat, access)
        (self.incarnations, self.tieBreaker) = (incarnations, tieBreaker)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(
            self.node, self.region, self.table, self.invites, self.partitions, self.format, self.diskFormat,
            self.access, self.incarnations, self.tieBreaker)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(
            node: reader.read(), region: reader.read(), table: reader.read(), invites: reader.read(),
            partitions: reader.read(), format: reader.read(), diskFormat: reader.read(), access: reader.read(),
            incarnations: reader.read(), tieBreaker: reader.read())
    }
}

/// The identity and address of a node, as known to other regions.
public struct RemoteMember: Field, Hashable, Sendable {
    public var node: NodeID
    public var name: String
    public var address: String

    public init(node: NodeID, name: String, address: String) {
        (self.node, self.name, self.address) = (node, name, address)
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.node, self.name, self.address) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(node: reader.read(), name: reader.read(), address: reader.read())
    }
}

/// A region as one of its nodes sees it.
public struct RegionView: Field, Hashable, Sendable {
    /// A hash of the state on which the region's members must agree in a round of tombstone collection.
    public var hash: UInt64
    /// The ring that determines which owners are read.
    public var ring: RingState
    public var members: [RemoteMember]

    public init(hash: UInt64, ring: RingState, members: [RemoteMember]) {
        (self.hash, self.ring, self.members) = (hash, ring, members)
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.hash, self.ring, self.members) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(hash: reader.read(), ring: reader.read(), members: reader.read())
    }
}

/// Identifies a record in a `RegionMessage.records` batch that the receiver could not store on enough replicas.
public struct Unmerged: Field, Hashable, Sendable {
    public var place: UInt64
    /// The end of the receiver's journal, if the record was a tail that did not continue it.
    public var behind: JournalMark?

    public init(place: UInt64, behind: JournalMark?) {
        (self.place, self.behind) = (place, behind)
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.place, self.behind) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(place: reader.read(), behind: reader.read())
    }
}

/// One node's contribution to the statistics of a link.
public struct LinkShare: Field, Hashable, Sendable {
    public var region: UInt64
    /// The replication lag in milliseconds.
    public var lag: UInt64
    /// The size of the key names that are waiting in the node's log.
    public var bytes: UInt64
    /// The number of partitions that still have to be compared.
    public var uncompared: UInt64
    /// The number of large keys whose replication is rate-limited.
    public var paced: UInt64
    /// Why the node is not connected to some node of the other region; empty if it is connected to all.
    public var fault: String

    public init(region: UInt64, lag: UInt64, bytes: UInt64, uncompared: UInt64, paced: UInt64, fault: String) {
        (self.region, self.lag, self.bytes, self.uncompared) = (region, lag, bytes, uncompared)
        (self.paced, self.fault) = (paced, fault)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.region, self.lag, self.bytes, self.uncompared, self.paced, self.fault)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(
            region: reader.read(), lag: reader.read(), bytes: reader.read(), uncompared: reader.read(),
            paced: reader.read(), fault: reader.read())
    }
}

/// What one node still has to send to the region that asks.
public struct LinkBacklog: Field, Hashable, Sendable {
    /// The age of the node's oldest unacknowledged change.
    public var lagMilliseconds: UInt64
    /// The number of partitions that the node still has to compare.
    public var uncompared: UInt64
    /// The bytes of records that the node has sent since it started.
    public var sentBytes: UInt64

    public init(lagMilliseconds: UInt64, uncompared: UInt64, sentBytes: UInt64) {
        self.lagMilliseconds = lagMilliseconds
        self.uncompared = uncompared
        self.sentBytes = sentBytes
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.lagMilliseconds, self.uncompared, self.sentBytes)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(lagMilliseconds: reader.read(), uncompared: reader.read(), sentBytes: reader.read())
    }
}

/// The heartbeat that the members of a region send each other every second while the change log is active.
public struct RegionBeat: Field, Hashable, Sendable {
    /// The hash of the sender's table of regions.
    public var table: UInt64
    /// For how many more milliseconds the change log is kept for readers of the feed.
    public var watchedFor: UInt64
    /// A counter that is incremented whenever a write may be missing from all change logs, and so may not be sent to
    /// other regions.
    public var losses: UInt64
    public var links: [LinkShare]

    public init(table: UInt64, watchedFor: UInt64, losses: UInt64, links: [LinkShare]) {
        (self.table, self.watchedFor, self.losses, self.links) = (table, watchedFor, losses, links)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.table, self.watchedFor, self.losses, self.links)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(table: reader.read(), watchedFor: reader.read(), losses: reader.read(), links: reader.read())
    }
}
