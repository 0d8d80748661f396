public import GyreBase

/// The nodes, users and buckets of a cluster, which are checked for conflicts before it is first linked to another
/// region. All lists are sorted.
public struct LinkInventory: Field, Hashable, Sendable {
    /// The present and former nodes of the cluster and of the regions that it is linked with.
    public var nodes: [NodeID] = []
    /// The nodes that the cluster's `RestoreNote`s name as their source.
    public var restoredFrom: [NodeID] = []
    public var users: [UserName] = []
    public var removedUsers: [UserName] = []
    public var buckets: [BucketRecord] = []
    /// Nil, and omitted from the encoding, if the cluster has not adopted the current format.
    public var strictness: LinkStrictness?

    /// The inventory of a cluster that holds nothing.
    public init() {}

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.nodes, self.restoredFrom, self.users, self.removedUsers, self.buckets)
        if let strictness = self.strictness { writer.write(strictness) }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.nodes = try reader.read()
        self.restoredFrom = try reader.read()
        self.users = try reader.read()
        self.removedUsers = try reader.read()
        self.buckets = try reader.read()
        if reader.readableBytes > 0 { self.strictness = try LinkStrictness(decoding: &reader) }
    }
}

/// The messages with which two clusters look for conflicts before their first link.
public enum LinkCheckMessage: Field, Hashable, Sendable {
    /// A keepalive. Both ends send it every second, because the connection has no pings yet.
    case working
    /// The inventory of the cluster that is being added. Its node sends this once.
    case inventory(LinkInventory)
    /// The node that requested the link asks for a page of keys.
    case list(from: ListPosition)
    /// The keys of all buckets in storage order. `next` is nil after the last page.
    case keys([ObjectName], next: ListPosition?)
    /// The homes that come with the link. They are sent only to a node whose inventory has a `strictness`.
    case homes(LinkHomes)

    public func encode(into writer: inout ByteWriter) {
        // On the wire; never renumber.
        switch self {
        case .working: writer.write(UInt64(1))
        case .inventory(let inventory): writer.write(UInt64(2), inventory)
        case .list(let position): writer.write(UInt64(3), position)
        case .keys(let names, let next): writer.write(UInt64(4), names, next)
        case .homes(let homes): writer.write(UInt64(5), homes)
        }
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        switch try reader.readVarint() {
        case 1: self = .working
        case 2: self = try .inventory(reader.read())
        case 3: self = try .list(from: reader.read())
        case 4: self = try .keys(reader.read(), next: reader.read())
        case 5: self = try .homes(reader.read())
        default: throw .invalid(field: "link check message")
        }
    }
}

extension ListPosition: Field {
    public func encode(into writer: inout ByteWriter) { writer.write(self.rawValue) }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        guard let position = Self(rawValue: try reader.read()) else { throw .invalid(field: "list position") }
        self = position
    }
}

extension UserName: Field {}
