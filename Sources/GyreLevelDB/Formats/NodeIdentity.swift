import FoundationEssentials
public import GyreBase

/// The two numbers that determine the placement of every key.
public struct RingNumbers: Hashable, Sendable {
    /// The number of replicas, N.
    public let replicas: UInt64
    /// The number of partitions, Q.
    public let partitions: UInt64

    public init(replicas: UInt64, partitions: UInt64) {
        self.replicas = replicas
        self.partitions = partitions
    }
}

/// The identity of the node that owns a data directory, as stored in `DATA/identity.json`.
public struct NodeIdentity: Hashable, Sendable {
    /// Generated randomly when the directory was created.
    public let node: NodeID
    /// The name of the node's cluster, which never changes.
    public let cluster: String
    /// The human-readable name of the node.
    public var name: String
    /// The identity that this node replaced after a disk loss, if any.
    public var replaces: NodeID?
    /// True until a store has been opened under this identity.
    public var isPending: Bool
    /// The format that a program must support to open the directory.
    public var format = FormatVersion.previous
    /// The N and Q by which the stored keys are placed. Nil until a version of Gyre that records them has opened the
    /// directory. Once the ring specifies N, the N here follows the ring.
    public var numbers: RingNumbers?
    /// The ID of the node's cluster. Nil until the node has founded or joined a cluster that has an ID.
    public var clusterID: ClusterID?

    /// The maximum size of a valid `identity.json`.
    public static let fileBytesMax = 4_096

    public init(node: NodeID, cluster: String, name: String, replaces: NodeID? = nil, isPending: Bool = false) {
        self.replaces = replaces
        self.isPending = isPending
        self.node = node
        self.cluster = cluster
        self.name = name
    }

    /// Raises the format of a directory that an earlier release has left, so that only the previous release and later
    /// ones open it.
    public mutating func migrate() { self.format = max(self.format, .previous) }

    /// Whether a later version of Gyre has written the directory.
    public var isOfLaterVersion: Bool { self.format > .current }

    /// Whether the directory has a format that this release does not run on.
    public var needsMigration: Bool { self.format < .previous }
}

/// The file `identity.json`.
extension NodeIdentity {
    /// Why a file is not a valid identity.
    public enum ParseError: Error, Equatable {
        /// The file is not a JSON object, or a field is missing or invalid.
        case malformed(String)
        /// Written by a later version of Gyre.
        case newerFormat(UInt64)
    }

    /// The only field that every later format must keep.
    private struct Header: Decodable {
        let formatVersion: UInt64
    }

    /// The previous release reads only strings and integers.
    private struct Fields: Codable {
        let formatVersion: UInt16
        let node: String
        let cluster: String
        let name: String
        let replaces: String?
        let pending: Int?
        let replicas: UInt64?
        let partitions: UInt64?
        let clusterId: String?
    }

    /// The contents of the file: one JSON object on one line.
    public var json: [UInt8] {
        let fields = Fields(
            formatVersion: self.format.rawValue, node: self.node.description, cluster: self.cluster, name: self.name,
            replaces: self.replaces?.description, pending: self.isPending ? 1 : nil, replicas: self.numbers?.replicas,
            partitions: self.numbers?.partitions, clusterId: self.clusterID?.description)
        let encoder = JSONEncoder()
        encoder.keyEncodingStrategy = .convertToSnakeCase
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        guard let data = try? encoder.encode(fields) else { preconditionFailure("strings and integers always encode") }
        return Array(data) + [UInt8(ascii: "\n")]
    }

    /// Parses the file, ignoring unknown fields.
    public init(json: [UInt8]) throws(ParseError) {
        let version = try Self.decode(Header.self, from: json).formatVersion
        guard version <= FormatVersion.current.rawValue else { throw .newerFormat(version) }
        let fields = try Self.decode(Fields.self, from: json)
        self.init(
            node: try Self.id(fields.node, in: "node", NodeID.init(hexadecimal:)), cluster: fields.cluster,
            name: fields.name, isPending: fields.pending == 1)
        self.format = FormatVersion(rawValue: fields.formatVersion)
        if let text = fields.replaces { self.replaces = try Self.id(text, in: "replaces", NodeID.init(hexadecimal:)) }
        if let text = fields.clusterId {
            self.clusterID = try Self.id(text, in: "cluster_id", ClusterID.init(hexadecimal:))
        }
        switch (fields.replicas, fields.partitions) {
        case (nil, nil): break
        case (let replicas?, let partitions?): self.numbers = RingNumbers(replicas: replicas, partitions: partitions)
        default: throw .malformed("the fields replicas and partitions must both be integers")
        }
    }

    private static func decode<Value: Decodable>(_ type: Value.Type, from json: [UInt8]) throws(ParseError) -> Value {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        do { return try decoder.decode(type, from: Data(json)) } catch {
            throw .malformed("the file must be a JSON object with the fields format_version, node, cluster and name")
        }
    }

    private static func id<ID>(_ text: String, in field: String, _ parse: (String) -> ID?) throws(ParseError) -> ID {
        guard let id = parse(text) else { throw .malformed("the field \(field) must be 16 hexadecimal digits") }
        return id
    }
}
