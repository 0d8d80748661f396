package import GyreBase
import NIOCore

/// An operator links or removes a region.
package struct RegionChange: Field, Hashable, Sendable {
    package var region: String
    /// Addresses of its nodes; none to remove it.
    package var seeds: [String]
    /// `--merge` when adding and `--force` when removing; since `FormatVersion.clusterIdentity`.
    package var isForced: Bool

    /// Joins the parts.
    package init(region: String, seeds: [String], isForced: Bool = false) {
        self.region = region
        self.seeds = seeds
        self.isForced = isForced
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(self.region, self.seeds)
        if self.isForced { writer.write(true) }
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(region: reader.read(), seeds: reader.read())
        if reader.readableBytes > 0 { self.isForced = try reader.read() }
    }

    /// The request that asks it.
    package var request: ClientRequest { .admin(.inquire(Inquiry(topic: .changeRegions, body: self.fieldBytes))) }
}

extension ClientRequest {
    /// Answered when every region has all that any region had written before, and all that any wrote until it had that.
    package static let regionBarrier = Self.admin(.inquire(Inquiry(topic: .regionBarrier, body: ByteBuffer())))
}

/// The link to another region, as one node knows it. Pure value.
package struct LinkFigures: Codable, Hashable, Sendable {
    /// The other region.
    package var region: String
    /// Its nodes, and to how many this one is connected.
    package var (nodes, connected) = (0, 0)
    /// The age of the oldest change of this region that the other one has not acknowledged.
    package var lagMilliseconds: UInt64 = 0
    /// Of all nodes of this region: the bytes of names that wait, the partitions to be compared, and the large keys that are paced.
    package var (waitingBytes, uncompared, pacedKeys): (UInt64, UInt64, UInt64) = (0, 0, 0)
    /// Of records, by this node since its start.
    package var sentBytes: UInt64 = 0
    package var roundTripMilliseconds: Int64?
    /// How far the other region's clocks are ahead at least; negative where they are behind.
    package var clockAheadMilliseconds: Int64 = 0
    /// Why some node of this region has no connection to some node there; empty where all have.
    package var fault = ""
    /// Since the fault began: by how much this node's disk has filled, and when it is full at that rate.
    package var grownBytes: UInt64 = 0
    package var fullInSeconds: UInt64?
    /// The greatest possible age of a change in the other region that has not arrived here; nil if it is unknown.
    package var incomingLagMilliseconds: UInt64?
    /// Whether this region still lacks keys that the other one had when they were linked; nil from an older node.
    package var isFilling: Bool?

    /// One without figures.
    package init(region: String) { self.region = region }

    /// One word for people and programs.
    package var state: String {
        self.connected == 0 ? "down" : !self.fault.isEmpty ? "degraded" : self.uncompared > 0 ? "comparing" : "up"
    }
}

/// The one region in which a bucket is written. Pure value.
package struct BucketHome: Field, Hashable, Sendable {
    package let region: String
    /// Whether that region still waits for the last writes of the one before.
    package let isMoving: Bool
    /// Whether that region was removed. Only a `Failure` has such a home; it is never stored.
    package let isRemoved: Bool

    /// Joins the parts.
    package init(_ region: String, isMoving: Bool = false, isRemoved: Bool = false) {
        self.region = region
        self.isMoving = isMoving
        self.isRemoved = isRemoved
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.region, self.isMoving) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(reader.read(), isMoving: reader.read())
        guard RegionRecord.objection(toName: self.region) == nil else { throw .invalid(field: "home") }
    }
}
