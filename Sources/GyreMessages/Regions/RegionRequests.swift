public import GyreBase
import NIOCore

/// An operator's request to link or remove a region.
public struct RegionChange: Field, Hashable, Sendable {
    public var region: String
    /// The addresses of the region's nodes; empty to remove the region.
    public var seeds: [String]
    /// `--merge` when adding and `--force` when removing.
    public var isForced: Bool
    /// `--home` when adding; nil if it was not given.
    public var home: HomeChoice?

    public init(region: String, seeds: [String], isForced: Bool = false, home: HomeChoice? = nil) {
        self.home = home
        self.region = region
        self.seeds = seeds
        self.isForced = isForced
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.region, self.seeds)
        if self.isForced || self.home != nil { writer.write(self.isForced) }
        if let home = self.home { writer.write(home) }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(region: reader.read(), seeds: reader.read())
        if reader.readableBytes > 0 { self.isForced = try reader.read() }
        if reader.readableBytes > 0 { self.home = try HomeChoice(decoding: &reader) }
    }
}

/// The link to another region, as one node knows it.
public struct LinkFigures: Codable, Hashable, Sendable {
    /// The other region.
    public var region: String
    /// The number of nodes in the other region, and the number to which this node is connected.
    public var (nodes, connected) = (0, 0)
    /// The age of the oldest change of this region that the other one has not acknowledged.
    public var lagMilliseconds: UInt64 = 0
    /// The bytes of queued key names and the partitions to be compared, summed over all nodes of this region.
    /// `pacedKeys` is the highest number of rate-limited large keys on any one node.
    public var (waitingBytes, uncompared, pacedKeys): (UInt64, UInt64, UInt64) = (0, 0, 0)
    /// The bytes of records that this node has sent since it started.
    public var sentBytes: UInt64 = 0
    public var roundTripMilliseconds: Int64?
    /// A lower bound on how far the other region's clocks are ahead; negative if they are behind.
    public var clockAheadMilliseconds: Int64 = 0
    /// Why a node of this region is not connected to a node of the other region; empty if all are connected.
    public var fault = ""
    /// How much this node's disk usage has grown since the fault began. `fullInSeconds` is when the disk will be full
    /// at that rate.
    public var grownBytes: UInt64 = 0
    public var fullInSeconds: UInt64?
    /// The greatest possible age of a change in the other region that has not arrived here; nil if it is unknown.
    public var incomingLagMilliseconds: UInt64?
    /// Whether this region still lacks keys that the other one had when they were linked.
    public var isFilling = false

    public init(region: String) { self.region = region }

    /// The state of the link as one word, for display and for scripts.
    public var state: String {
        self.connected == 0 ? "down" : !self.fault.isEmpty ? "degraded" : self.uncompared > 0 ? "comparing" : "up"
    }
}

/// The one region in which a bucket is written.
public struct BucketHome: Field, Hashable, Sendable {
    public let region: String
    /// Whether `region` is still waiting for the last writes of the previous home region.
    public let isMoving: Bool
    /// Whether `region` was removed. This is true only inside a `Failure`, and is never stored.
    public let isRemoved: Bool

    public init(_ region: String, isMoving: Bool = false, isRemoved: Bool = false) {
        self.region = region
        self.isMoving = isMoving
        self.isRemoved = isRemoved
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.region, self.isMoving) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(reader.read(), isMoving: reader.read())
        guard RegionRecord.objection(toName: self.region) == nil else { throw .invalid(field: "home") }
    }
}
