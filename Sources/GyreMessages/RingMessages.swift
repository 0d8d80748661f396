public import GyreBase
public import GyreRing
public import NIOCore

/// What nodes tell each other about a change of the ring. Safe to receive twice and in any order.
public enum RingMessage: Hashable, Sendable {
    /// The hash of the sender's ring state. A receiver whose state differs answers with its own.
    case digest(UInt64)
    /// The ring state that the sender has on disk. If `wantsRest` is true, a receiver with newer information sends its
    /// state back.
    case state(RingState, wantsRest: Bool)
}

/// The encoding of a ring state, on the wire and on disk. See docs/internals/storage-format.md for the layout.
extension RingState {
    private static let documentVersion: UInt8 = 0x01
    /// The version byte of a state that includes N.
    private static let versionWithReplicas: UInt8 = 0x02
    /// The first byte of a state with a committed or a proposed cluster ID.
    private static let committedIDPrefix: UInt8 = 0x03
    private static let proposedIDPrefix: UInt8 = 0x04
    /// The minimum encoded size of a member: node, place, weight and length-prefixed zone.
    private static let memberBytesMin = 8 + 8 + 1 + 1
    private static let markBytes = 9
    private static let nodeBytes = 8

    /// The byte that follows the owners. On the wire and on disk; never renumber.
    private enum Change: UInt8 {
        case stable = 0
        case proposed = 1
        case cancelable = 2
        case withCancellation = 3
    }

    private var change: Change {
        if self.next == nil { return .stable }
        if self.cancellation != nil { return .withCancellation }
        return self.isCancelable ? .cancelable : .proposed
    }

    /// Appends the cluster ID if there is one, the encoding's version byte, the current and next N if the state has
    /// them, the ring version, the owners, and the kind of change. During a change, the next owners and the
    /// `RingMark`s follow, and then the excused identities and the marks of a cancellation.
    public func encode(into buffer: inout ByteWriter) {
        if let id = self.anyClusterID {
            buffer.writeInteger(self.clusterID == nil ? Self.proposedIDPrefix : Self.committedIDPrefix)
            buffer.writeInteger(id.rawValue)
        }
        buffer.writeInteger(self.replicas == nil ? Self.documentVersion : Self.versionWithReplicas)
        if let replicas = self.replicas {
            buffer.writeInteger(UInt8(replicas))
            buffer.writeInteger(UInt8(self.nextReplicas ?? replicas))
        }
        buffer.writeVarint(self.version)
        Self.encode(self.base, into: &buffer)
        buffer.writeInteger(self.change.rawValue)
        guard let next = self.next else { return }
        Self.encode(next, into: &buffer)
        buffer.writeVarint(UInt64(self.marks.count))
        for mark in self.marks {
            buffer.writeInteger(mark.node.rawValue)
            buffer.writeInteger(mark.stage.rawValue)
        }
        guard let cancellation = self.cancellation else { return }
        for nodes in [cancellation.excused, cancellation.marks] {
            buffer.writeVarint(UInt64(nodes.count))
            for node in nodes { buffer.writeInteger(node.rawValue) }
        }
    }

    /// Reads what `encode` wrote; refuses lists out of order, too long, or with weights and zones out of bounds.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let first = try buffer.readFixed(as: UInt8.self)
        guard first == Self.committedIDPrefix || first == Self.proposedIDPrefix else {
            try self.init(versionByte: first, clusterID: nil, decoding: &buffer)
            return
        }
        guard let id = ClusterID(rawValue: try buffer.readFixed()) else { throw .invalid(field: "cluster ID") }
        let isCommitted = first == Self.committedIDPrefix
        let rest = try RingState(
            versionByte: try buffer.readFixed(), clusterID: isCommitted ? id : nil, decoding: &buffer)
        guard isCommitted ? rest.version > 0 : rest.next != nil else { throw .invalid(field: "cluster ID") }
        self.init(
            version: rest.version, base: rest.base, next: rest.next, marks: rest.marks, replicas: rest.replicas,
            nextReplicas: rest.nextReplicas, clusterID: rest.clusterID, nextClusterID: id,
            isCancelable: rest.isCancelable, cancellation: rest.cancellation)
    }

    private init(versionByte: UInt8, clusterID: ClusterID?, decoding buffer: inout ByteReader) throws(DecodeError) {
        var replicas: Int?
        var nextReplicas: Int?
        switch versionByte {
        case Self.documentVersion: break
        case Self.versionWithReplicas:
            replicas = try buffer.readReplicas()
            nextReplicas = try buffer.readReplicas()
        default: throw .invalid(field: "ring version byte")
        }
        let version = try buffer.readVarint()
        guard version <= Self.versionMax, version > 0 || replicas == nil else { throw .invalid(field: "ring version") }
        let base = try Self.members(decoding: &buffer)
        let change = Change(rawValue: try buffer.readFixed())
        switch change {
        case .stable where nextReplicas == replicas:
            self.init(version: version, base: base, next: nil, replicas: replicas, clusterID: clusterID)
            return
        case .proposed: break
        case .cancelable where clusterID != nil, .withCancellation where clusterID != nil: break
        default: throw .invalid(field: "ring change")
        }
        let next = try Self.members(decoding: &buffer)
        let count = try Self.count(decoding: &buffer, countMax: 2 * Ring.membersMax, elementBytesMin: Self.markBytes)
        var marks: [RingMark] = []
        marks.reserveCapacity(count)
        for _ in 0..<count {
            let node = NodeID(rawValue: try buffer.readFixed(as: UInt64.self))
            guard let stage = RingStage(rawValue: try buffer.readFixed()) else { throw .invalid(field: "ring stage") }
            if let last = marks.last, last.node >= node { throw .invalid(field: "ring mark order") }
            marks.append(RingMark(node: node, stage: stage))
        }
        var cancellation: RingCancellation?
        if change == .withCancellation {
            cancellation = RingCancellation(
                excused: try Self.nodes(decoding: &buffer), marks: try Self.nodes(decoding: &buffer))
        }
        self.init(
            version: version, base: base, next: next, marks: marks, replicas: replicas, nextReplicas: nextReplicas,
            clusterID: clusterID, isCancelable: change != .proposed, cancellation: cancellation)
    }

    private static func nodes(decoding buffer: inout ByteReader) throws(DecodeError) -> [NodeID] {
        let count = try Self.count(decoding: &buffer, countMax: 2 * Ring.membersMax, elementBytesMin: Self.nodeBytes)
        var nodes: [NodeID] = []
        for _ in 0..<count {
            let node = NodeID(rawValue: try buffer.readFixed(as: UInt64.self))
            if let last = nodes.last, last >= node { throw .invalid(field: "ring cancellation order") }
            nodes.append(node)
        }
        return nodes
    }

    /// A hash of the encoding. Equal states have equal hashes.
    public var hash: UInt64 {
        StableHash.xxh3(self.document)
    }

    /// The encoding in a buffer of its own.
    public var document: ByteBuffer {
        var writer = ByteWriter()
        self.encode(into: &writer)
        return writer.finish()
    }

    private static func encode(_ members: [RingMember], into buffer: inout ByteWriter) {
        buffer.writeVarint(UInt64(members.count))
        for member in members {
            buffer.writeInteger(member.node.rawValue)
            buffer.writeInteger(member.place.rawValue)
            buffer.writeVarint(UInt64(member.weight))
            buffer.writeCounted(member.zone)
        }
    }

    private static func count(
        decoding buffer: inout ByteReader, countMax: Int, elementBytesMin: Int
    ) throws(DecodeError) -> Int {
        let count = try buffer.readVarint()
        guard count <= UInt64(countMax) else { throw .tooMany(count: count, countMax: UInt64(countMax)) }
        guard Int(count) * elementBytesMin <= buffer.readableBytes else { throw .truncated }
        return Int(count)
    }

    private static func members(decoding buffer: inout ByteReader) throws(DecodeError) -> [RingMember] {
        let count = try Self.count(
            decoding: &buffer, countMax: Ring.membersMax, elementBytesMin: Self.memberBytesMin)
        var members: [RingMember] = []
        members.reserveCapacity(count)
        for _ in 0..<count {
            let node = NodeID(rawValue: try buffer.readFixed(as: UInt64.self))
            let place = NodeID(rawValue: try buffer.readFixed(as: UInt64.self))
            guard node.rawValue != 0, place.rawValue != 0 else { throw .invalid(field: "node") }
            let weight = try buffer.readVarint()
            guard (1...UInt64(RingMember.weightMax)).contains(weight) else { throw .invalid(field: "weight") }
            let zone = try buffer.readCountedString(bytesMax: 64)
            if let last = members.last, last.place >= place { throw .invalid(field: "ring member order") }
            members.append(RingMember(node: node, place: place, weight: Int(weight), zone: zone))
        }
        let nodes = members.map(\.node).sorted()
        guard zip(nodes, nodes.dropFirst()).allSatisfy({ $0 != $1 }) else { throw .invalid(field: "ring member twice") }
        return members
    }
}

extension ByteReader {
    /// Reads and validates a value of N.
    mutating func readReplicas() throws(DecodeError) -> Int {
        let replicas = Int(try self.readFixed(as: UInt8.self))
        guard RingOptions.replicasRange.contains(replicas) else { throw .invalid(field: "replicas") }
        return replicas
    }
}

extension RingMessage {
    private enum Kind {
        // On the wire; never renumber.
        static let digest: UInt8 = 1
        static let state: UInt8 = 2
        static let stateAsking: UInt8 = 3
    }

    /// Appends the kind, then hash or state.
    public func encode(into buffer: inout ByteWriter) {
        switch self {
        case .digest(let hash):
            buffer.writeInteger(Kind.digest)
            buffer.writeInteger(hash)
        case .state(let state, let wantsRest):
            buffer.writeInteger(wantsRest ? Kind.stateAsking : Kind.state)
            state.encode(into: &buffer)
        }
    }

    /// Reads what `encode` wrote.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let kind = try buffer.readFixed(as: UInt8.self)
        switch kind {
        case Kind.digest: self = .digest(try buffer.readFixed(as: UInt64.self))
        case Kind.state, Kind.stateAsking:
            self = .state(try RingState(decoding: &buffer), wantsRest: kind == Kind.stateAsking)
        default: throw .invalid(field: "ring message")
        }
    }
}
