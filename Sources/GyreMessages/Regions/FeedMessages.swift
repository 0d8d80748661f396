package import GyreBase
package import NIOCore

/// How far a reader has come in the change log of one node.
package struct FeedPlace: Field, Hashable, Sendable {
    package var node: NodeID
    /// The ID of the run of the log that issued the position. The first run of an epoch has the epoch as its ID.
    package var epoch: UInt64
    package var position: UInt64
    /// Whether the node leaves, and logs nothing more.
    package var isFinal: Bool

    /// Joins the parts.
    package init(node: NodeID, epoch: UInt64, position: UInt64, isFinal: Bool) {
        (self.node, self.epoch, self.position, self.isFinal) = (node, epoch, position, isFinal)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(self.node, self.epoch, self.position, self.isFinal)
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(node: reader.read(), epoch: reader.read(), position: reader.read(), isFinal: reader.read())
    }
}

/// How far a reader has come in a cluster.
package struct FeedCursor: Field, Hashable, Sendable {
    package var places: [FeedPlace]
    /// How many removed members it has no need to read.
    package var gone: UInt64

    /// Joins the parts.
    package init(places: [FeedPlace], gone: UInt64) {
        (self.places, self.gone) = (places, gone)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.places, self.gone) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(places: reader.read(), gone: reader.read())
    }
}

/// Asks for the names that have changed.
package struct FeedRequest: Field, Hashable, Sendable {
    /// Nil for all.
    package var bucket: BucketName?
    package var prefix: ByteBuffer
    /// Nil to begin now.
    package var cursor: FeedCursor?

    /// Joins the parts.
    package init(bucket: BucketName?, prefix: ByteBuffer, cursor: FeedCursor?) {
        (self.bucket, self.prefix, self.cursor) = (bucket, prefix, cursor)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.bucket, self.prefix, self.cursor) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(bucket: reader.read(), prefix: reader.read(), cursor: reader.read())
    }

    /// The request that asks it.
    package var request: ClientRequest { .admin(.inquire(Inquiry(topic: .changes, body: self.fieldBytes))) }
}

/// A key that has changed.
package struct FeedName: Field, Hashable, Sendable {
    package var name: ObjectName
    /// How many owners can be reached. The change may be on only one, so all of them have to be read.
    package var reads: UInt64

    /// Joins the parts.
    package init(name: ObjectName, reads: UInt64) {
        (self.name, self.reads) = (name, reads)
    }

    package func encode(into writer: inout ByteWriter) { writer.write(self.name, self.reads) }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(name: reader.read(), reads: reader.read())
    }
}

/// The answer to a `FeedRequest`.
package struct FeedPage: Field, Hashable, Sendable {
    package var names: [FeedName]
    package var cursor: FeedCursor
    /// Whether changes before the cursor are lost to the reader, so that it has to list anew.
    package var hasGap: Bool
    /// The members whose changes wait until they answer.
    package var silent: [String]

    /// Joins the parts.
    package init(names: [FeedName], cursor: FeedCursor, hasGap: Bool, silent: [String]) {
        (self.names, self.cursor, self.hasGap, self.silent) = (names, cursor, hasGap, silent)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(self.names, self.cursor, self.hasGap, self.silent)
    }

    package init(decoding reader: inout ByteReader) throws(DecodeError) {
        try self.init(names: reader.read(), cursor: reader.read(), hasGap: reader.read(), silent: reader.read())
    }
}

extension FeedCursor {
    /// The cursor of a reader that has received a part of the page that ends at `end`.
    ///
    /// The reader resumes at the first place of each node. The second place lets a node that was restored from a copy
    /// detect that the reader has seen changes which it no longer has.
    package func withinPage(endingAt end: FeedCursor) -> FeedCursor {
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

    /// As text that fits a URL and a command line: 1, the cursor, and 4 bytes of their hash.
    package var token: String {
        var writer = ByteWriter()
        writer.write(UInt64(1), self)
        writer.writeInteger(UInt32(truncatingIfNeeded: writer.xxh3(from: 0)))
        return Base64.encode(writer.finish(), Base64.safeAlphabet)
    }

    /// Reads `token`; nil for any other text.
    package init?(token: String) {
        guard token.utf8.count <= 64 << 10, let bytes = Base64.decode(token),
            let cursor = try? FeedCursor(fieldBytes: ByteBuffer(bytes: bytes.dropFirst().dropLast(4))),
            cursor.token == token
        else { return nil }
        self = cursor
    }
}
