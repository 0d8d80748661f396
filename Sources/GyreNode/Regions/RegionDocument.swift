import GyreBase
import GyreMessages
import NIOCore

/// The stored region links are unreadable or belong to another region, so the node cannot start.
public struct RegionDocumentError: Error, CustomStringConvertible {
    /// The error message for the operator.
    public let description: String
}

/// What a node stores about a link.
struct RegionNote: Field, Equatable {
    let region: UInt64
    /// The other region has all changes in the log before this epoch and position.
    var epoch: UInt64 = 0
    var position: UInt64 = 0
    /// The `Node.comparisonEpoch` in which all partitions were last compared; 0 if a record has been abandoned since.
    var compared: UInt64 = 0
    /// The time, in milliseconds, of the oldest change that the other region may lack.
    var oldest: UInt64?
    var nodes: [RemoteNode] = []

    init(region: UInt64) { self.region = region }

    func encode(into writer: inout ByteWriter) {
        writer.write(self.region, self.epoch, self.position, self.compared, self.oldest, self.nodes)
    }

    init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.region = try reader.read()
        self.epoch = try reader.read()
        self.position = try reader.read()
        self.compared = try reader.read()
        self.oldest = try UInt64?(decoding: &reader)
        self.nodes = try reader.read()
    }
}

/// The contents of the stored document `regions`, which describes this node's links.
struct RegionDocument: Field, Equatable {
    static let incarnationsMax = 32

    var name = ""
    var table: [RegionRecord] = []
    var incarnations: [NodeIncarnation] = []
    var losses: UInt64 = 0
    /// How much longer the log is kept for feed readers, in 24ths of `RegionOptions.watchSpan`.
    var watchedFor: UInt64 = 0
    var notes: [RegionNote] = []
    /// Omitted from the encoding if empty.
    var fills: [FirstFill] = []

    func encode(into writer: inout ByteWriter) {
        writer.write(self.name, self.table, self.incarnations, self.losses, self.watchedFor, self.notes)
        if !self.fills.isEmpty { writer.write(self.fills) }
    }
}

extension RegionDocument {
    init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(
            name: reader.read(), table: reader.read(), incarnations: reader.read(), losses: reader.read(),
            watchedFor: reader.read(), notes: reader.read())
        if reader.readableBytes > 0 { self.fills = try reader.read() }
    }

    /// Decodes the stored document, if any. `region` is the name that the node was started with, and may be empty.
    init(_ bytes: ByteBuffer?, region: String) throws(RegionDocumentError) {
        do { self = try bytes.map(Self.init(fieldBytes:)) ?? Self() } catch {
            throw RegionDocumentError(description: "cannot read the stored region links (\(error))")
        }
        if self.table.isEmpty { self.name = region }
        guard region.isEmpty || region == self.name else {
            throw RegionDocumentError(
                description: "this data directory belongs to region \(self.name), not to \(region)")
        }
    }
}
