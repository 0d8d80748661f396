package import GyreBase
package import GyreCausality
package import GyreRing

/// Identifies one run of a node's process. `floor` is the highest dot counter that the node had reserved on disk when
/// it started.
package struct NodeIncarnation: Field, Hashable, Sendable {
    package var number: UInt64
    package var floor: UInt64

    package init(number: UInt64, floor: UInt64) {
        (self.number, self.floor) = (number, floor)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.number, self.floor) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(number: reader.read(), floor: reader.read())
    }
}

/// The first message that each end sends on a connection between regions.
package struct LinkHello: Field, Hashable, Sendable {
    package var node: NodeID
    /// The `name` of the sender's `RegionRecord`.
    package var region: UInt64
    package var table: [RegionRecord]
    /// The name of the region that an operator is linking with this connection; empty for an existing link.
    package var invites: String
    package var partitions: UInt64
    /// The newest format that the sender can read.
    package var format: UInt64
    /// The format that the receiver must be able to read.
    package var diskFormat: UInt64
    /// The sender's `LinkAccess` as text.
    package var access: String
    /// The sender's most recent incarnations, with the current one last.
    package var incarnations: [NodeIncarnation]
    /// If two nodes have two connections to each other, this number decides which one is kept.
    package var tieBreaker: UInt64

    package init(
        node: NodeID, region: UInt64, table: [RegionRecord], invites: String, partitions: UInt64, format: UInt64,
        diskFormat: UInt64, access: String, incarnations: [NodeIncarnation], tieBreaker: UInt64
    ) {
        (self.node, self.region, self.table, self.invites) = (node, region, table, invites)
        (self.partitions, self.format, self.diskFormat, self.access) = (partitions, format, diskFormat, access)
        (self.incarnations, self.tieBreaker) = (incarnations, tieBreaker)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(
            self.node, self.region, self.table, self.invites, self.partitions, self.format, self.diskFormat,
            self.access, self.incarnations, self.tieBreaker)
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(
            node: reader.read(), region: reader.read(), table: reader.read(), invites: reader.read(),
            partitions: reader.read(), format: reader.read(), diskFormat: reader.read(), access: reader.read(),
            incarnations: reader.read(), tieBreaker: reader.read())
    }
}

/// The identity and address of a node, as known to other regions.
package struct RemoteMember: Field, Hashable, Sendable {
    package var node: NodeID
    package var name: String
    package var address: String

    package init(node: NodeID, name: String, address: String) {
        (self.node, self.name, self.address) = (node, name, address)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.node, self.name, self.address) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(node: reader.read(), name: reader.read(), address: reader.read())
    }
}

/// A region as one of its nodes sees it.
package struct RegionView: Field, Hashable, Sendable {
    /// A hash of the state on which the region's members must agree in a round of tombstone collection.
    package var hash: UInt64
    /// The ring that determines which owners are read.
    package var ring: RingState
    package var members: [RemoteMember]

    package init(hash: UInt64, ring: RingState, members: [RemoteMember]) {
        (self.hash, self.ring, self.members) = (hash, ring, members)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.hash, self.ring, self.members) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(hash: reader.read(), ring: reader.read(), members: reader.read())
    }
}

/// Identifies a record in a `RegionMessage.records` batch that the receiver could not store on enough replicas.
package struct Unmerged: Field, Hashable, Sendable {
    package var place: UInt64
    /// The end of the receiver's journal, if the record was a tail that did not continue it.
    package var behind: JournalMark?

    package init(place: UInt64, behind: JournalMark?) {
        (self.place, self.behind) = (place, behind)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.place, self.behind) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(place: reader.read(), behind: reader.read())
    }
}

/// One node's contribution to the statistics of a link.
package struct LinkShare: Field, Hashable, Sendable {
    package var region: UInt64
    /// The replication lag in milliseconds.
    package var lag: UInt64
    /// The size of the key names that are waiting in the node's log.
    package var bytes: UInt64
    /// The number of partitions that still have to be compared.
    package var uncompared: UInt64
    /// The number of large keys whose replication is rate-limited.
    package var paced: UInt64
    /// Why the node is not connected to some node of the other region; empty if it is connected to all.
    package var fault: String

    package init(region: UInt64, lag: UInt64, bytes: UInt64, uncompared: UInt64, paced: UInt64, fault: String) {
        (self.region, self.lag, self.bytes, self.uncompared) = (region, lag, bytes, uncompared)
        (self.paced, self.fault) = (paced, fault)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(self.region, self.lag, self.bytes, self.uncompared, self.paced, self.fault)
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(
            region: reader.read(), lag: reader.read(), bytes: reader.read(), uncompared: reader.read(),
            paced: reader.read(), fault: reader.read())
    }
}

/// What one node still has to send to the region that asks.
package struct LinkBacklog: Field, Hashable, Sendable {
    /// The age of the node's oldest unacknowledged change.
    package var lagMilliseconds: UInt64
    /// The number of partitions that the node still has to compare.
    package var uncompared: UInt64
    /// The bytes of records that the node has sent since it started.
    package var sentBytes: UInt64

    package init(lagMilliseconds: UInt64, uncompared: UInt64, sentBytes: UInt64) {
        self.lagMilliseconds = lagMilliseconds
        self.uncompared = uncompared
        self.sentBytes = sentBytes
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(self.lagMilliseconds, self.uncompared, self.sentBytes)
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(lagMilliseconds: reader.read(), uncompared: reader.read(), sentBytes: reader.read())
    }
}

/// The heartbeat that the members of a region send each other every second while the change log is active.
package struct RegionBeat: Field, Hashable, Sendable {
    /// The hash of the sender's table of regions.
    package var table: UInt64
    /// For how many more milliseconds the change log is kept for readers of the feed.
    package var watchedFor: UInt64
    /// A counter that is incremented whenever a write may be missing from all change logs, and so may not be sent to
    /// other regions.
    package var losses: UInt64
    package var links: [LinkShare]

    package init(table: UInt64, watchedFor: UInt64, losses: UInt64, links: [LinkShare]) {
        (self.table, self.watchedFor, self.losses, self.links) = (table, watchedFor, losses, links)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(self.table, self.watchedFor, self.losses, self.links)
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(table: reader.read(), watchedFor: reader.read(), losses: reader.read(), links: reader.read())
    }
}
