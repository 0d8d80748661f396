package import GyreBase
package import GyreCausality
package import GyreRing

/// One run of a node, and the ceiling of dots that its disk had at the start.
package struct NodeIncarnation: Field, Hashable, Sendable {
    package var number: UInt64
    package var floor: UInt64

    /// Joins the parts.
    package init(number: UInt64, floor: UInt64) {
        (self.number, self.floor) = (number, floor)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.number, self.floor) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(number: reader.read(), floor: reader.read())
    }
}

/// What each end of a connection between regions says first.
package struct LinkHello: Field, Hashable, Sendable {
    package var node: NodeID
    /// The name of its `RegionRecord`.
    package var region: UInt64
    package var table: [RegionRecord]
    /// The region that an operator wants to add; empty otherwise.
    package var invites: String
    package var partitions: UInt64
    /// What its program reads.
    package var format: UInt64
    /// What the other end has to read.
    package var diskFormat: UInt64
    /// The text of its `LinkAccess`.
    package var access: String
    /// The last ones, this one at the end.
    package var incarnations: [NodeIncarnation]
    /// Decides which of two connections between the same nodes stays.
    package var tieBreaker: UInt64

    /// Joins the parts.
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

/// A node as other regions reach it.
package struct RemoteMember: Field, Hashable, Sendable {
    package var node: NodeID
    package var name: String
    package var address: String

    /// Joins the parts.
    package init(node: NodeID, name: String, address: String) {
        (self.node, self.name, self.address) = (node, name, address)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.node, self.name, self.address) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(node: reader.read(), name: reader.read(), address: reader.read())
    }
}

/// A region in the eyes of one of its nodes.
package struct RegionView: Field, Hashable, Sendable {
    /// What its members must agree on in a round of tombstones.
    package var hash: UInt64
    /// The owners that reads go to.
    package var ring: RingState
    package var members: [RemoteMember]

    /// Joins the parts.
    package init(hash: UInt64, ring: RingState, members: [RemoteMember]) {
        (self.hash, self.ring, self.members) = (hash, ring, members)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.hash, self.ring, self.members) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(hash: reader.read(), ring: reader.read(), members: reader.read())
    }
}

/// A record of a batch that too few disks have.
package struct Unmerged: Field, Hashable, Sendable {
    package var place: UInt64
    /// How far the receiver has the journal, where a tail did not go on from there.
    package var behind: JournalMark?

    /// Joins the parts.
    package init(place: UInt64, behind: JournalMark?) {
        (self.place, self.behind) = (place, behind)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.place, self.behind) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(place: reader.read(), behind: reader.read())
    }
}

/// One node's part of the figures of a link.
package struct LinkShare: Field, Hashable, Sendable {
    package var region: UInt64
    /// In milliseconds.
    package var lag: UInt64
    /// Of names in its log.
    package var bytes: UInt64
    /// Partitions.
    package var uncompared: UInt64
    /// Keys.
    package var paced: UInt64
    /// Why it has no connection to some node there; empty where it has all.
    package var fault: String

    /// Joins the parts.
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
    /// The age of its oldest unacknowledged change.
    package var lagMilliseconds: UInt64
    /// The partitions that it has to compare.
    package var uncompared: UInt64
    /// The bytes of records that it has sent since it started.
    package var sentBytes: UInt64

    /// Joins the parts.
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

/// What members tell each other every second while the change log runs.
package struct RegionBeat: Field, Hashable, Sendable {
    /// A hash.
    package var table: UInt64
    /// For so many milliseconds readers of the feed are waited for.
    package var watchedFor: UInt64
    /// Grows when a write may be in no log that is being sent.
    package var losses: UInt64
    package var links: [LinkShare]

    /// Joins the parts.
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
