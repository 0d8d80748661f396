public import GyreBase
public import NIOCore

/// A reader's position in the change log of one node.
public struct FeedPlace: Field, Hashable, Sendable {
    public var node: NodeID
    /// Identifies the run of the node's change log in which `position` was issued. Each start of the node begins a new
    /// run. An *epoch* is a series of runs in which the log has missed no change, and has the ID of its first run.
    public var epoch: UInt64
    public var position: UInt64
    /// Whether the node is leaving and will log no further changes.
    public var isFinal: Bool

    public init(node: NodeID, epoch: UInt64, position: UInt64, isFinal: Bool) {
        (self.node, self.epoch, self.position, self.isFinal) = (node, epoch, position, isFinal)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.node, self.epoch, self.position, self.isFinal)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(node: reader.read(), epoch: reader.read(), position: reader.read(), isFinal: reader.read())
    }
}

/// A reader's position in the change logs of all nodes of a cluster.
public struct FeedCursor: Field, Hashable, Sendable {
    public var places: [FeedPlace]
    /// The number of removed members whose logs the reader does not need to read.
    public var gone: UInt64

    public init(places: [FeedPlace], gone: UInt64) {
        (self.places, self.gone) = (places, gone)
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.places, self.gone) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(places: reader.read(), gone: reader.read())
    }
}

/// A request for the names of the keys that have changed.
public struct FeedRequest: Field, Hashable, Sendable {
    /// The bucket to follow; nil for all buckets.
    public var bucket: BucketName?
    public var prefix: ByteBuffer
    /// The position to resume from; nil to start from now.
    public var cursor: FeedCursor?

    public init(bucket: BucketName?, prefix: ByteBuffer, cursor: FeedCursor?) {
        (self.bucket, self.prefix, self.cursor) = (bucket, prefix, cursor)
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.bucket, self.prefix, self.cursor) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(bucket: reader.read(), prefix: reader.read(), cursor: reader.read())
    }

    /// This request, wrapped in an inquiry.
    public var request: ClientRequest { .admin(.changes(self)) }
}

/// A key that has changed.
public struct FeedName: Field, Hashable, Sendable {
    public var name: ObjectName
    /// The R with which to read the key. It is the number of reachable owners, because only one of them may have the
    /// change.
    public var reads: UInt64

    public init(name: ObjectName, reads: UInt64) {
        (self.name, self.reads) = (name, reads)
    }

    public func encode(into writer: inout ByteWriter) { writer.write(self.name, self.reads) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(name: reader.read(), reads: reader.read())
    }
}

/// The answer to a `FeedRequest`.
public struct FeedPage: Field, Hashable, Sendable {
    public var names: [FeedName]
    public var cursor: FeedCursor
    /// Whether the reader has missed changes before the cursor, and must list the keys again.
    public var hasGap: Bool
    /// The members that did not answer. Their changes are delivered when they answer again.
    public var silent: [String]

    public init(names: [FeedName], cursor: FeedCursor, hasGap: Bool, silent: [String]) {
        (self.names, self.cursor, self.hasGap, self.silent) = (names, cursor, hasGap, silent)
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.names, self.cursor, self.hasGap, self.silent)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(names: reader.read(), cursor: reader.read(), hasGap: reader.read(), silent: reader.read())
    }
}

extension FeedCursor {
    /// Returns the cursor for a reader that has received only part of the page that ends at `end`.
    ///
    /// The result has up to two `FeedPlace`s for each node. The reader resumes at the first. The second, from `end`,
    /// lets a node that was restored from a copy detect that the reader has seen changes which the node no longer has.
    public func withinPage(endingAt end: FeedCursor) -> FeedCursor {
        var starts: [NodeID: FeedPlace] = [:]
        var places: [FeedPlace] = []
        for place in self.places where starts[place.node] == nil {
            starts[place.node] = place
            places.append(place)
        }
        for var place in end.places {
            guard let start = starts[place.node], start.epoch != place.epoch || start.position != place.position
            else { continue }
            place.isFinal = false
            places.append(place)
        }
        return FeedCursor(places: places, gone: self.gone)
    }

    /// The cursor as text that is safe in URLs and command lines. It is the Base64 encoding of a format version (1),
    /// the cursor, and a 4-byte checksum.
    public var token: String {
        var writer = ByteWriter()
        writer.write(UInt64(1), self)
        writer.writeInteger(UInt32(truncatingIfNeeded: writer.xxh3(from: 0)))
        return Base64.encode(writer.finish(), Base64.safeAlphabet)
    }

    /// Reads `token`; nil for any other text.
    public init?(token: String) {
        guard token.utf8.count <= 64 << 10, let bytes = Base64.decode(token),
            let cursor = try? FeedCursor(fieldBytes: ByteBuffer(bytes: bytes.dropFirst().dropLast(4))),
            cursor.token == token
        else { return nil }
        self = cursor
    }
}
