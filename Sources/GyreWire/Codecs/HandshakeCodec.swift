import GyreBase
import GyreMembership
import GyreMessages
import NIOCore

// The payloads of `Hello` and `HelloReply` never change, because nodes of different versions use them to negotiate a
// common version. Later versions add new kinds of role and reply, or send more after the handshake.

extension WireLimits {
    /// The newest protocol version that this code supports. `Hello` carries it, and a connection uses the lower version
    /// of its two sides.
    public static let protocolVersion = FormatVersion.current.rawValue
}

/// The role on the wire, by type:
///
/// - 1 client: text name (≤ 255)
/// - 2 peer: node, address, u32 partitions, u8 replicas (0 once the ring records N)
/// - 3 node of another region
extension Hello {
    private enum RoleKind {
        // On the wire; never renumber.
        static let client: UInt8 = 1
        static let peer: UInt8 = 2
        static let region: UInt8 = 3
    }

    /// Appends protocol version, cluster, kind of role, role.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.protocolVersion)
        try buffer.writeText(self.cluster, bytesMax: WireLimits.clusterBytesMax)
        switch self.role {
        case .client(let name):
            buffer.writeInteger(RoleKind.client)
            try buffer.writeText(name, bytesMax: WireLimits.clientNameBytesMax)
        case .peer(let node, let address, let partitionCount, let replicas):
            buffer.writeInteger(RoleKind.peer)
            try buffer.writeNode(node)
            try address.encode(into: &buffer)
            buffer.writeInteger(partitionCount)
            buffer.writeInteger(replicas)
        case .region: buffer.writeInteger(RoleKind.region)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let version = try buffer.readFixed(as: UInt16.self)
        let cluster = try buffer.readCountedString(bytesMax: WireLimits.clusterBytesMax)
        let role: Role
        switch try buffer.readFixed(as: UInt8.self) {
        case RoleKind.client:
            role = .client(name: try buffer.readCountedString(bytesMax: WireLimits.clientNameBytesMax))
        case RoleKind.peer:
            role = .peer(
                node: try buffer.readNode(), address: try PeerAddress(decoding: &buffer),
                partitionCount: try buffer.readFixed(as: UInt32.self), replicas: try buffer.readFixed(as: UInt8.self)
            )
        case RoleKind.region: role = .region
        default: throw .invalid(field: "role")
        }
        self.init(protocolVersion: version, cluster: cluster, role: role)
    }
}

/// On the wire, by type:
///
/// - 1 welcome: u16 version, text cluster, node
/// - 2 refused: reason
/// - 3 welcome of a peer by a node that has a region: as 1, then text region
/// - 4 welcome with a cluster ID: see `Welcome`
/// - 5 refused because settings differ: reason
/// - 6 refused by a twin: reason, u64 start in ms, address, u64 process
/// - 7 refused because the store is unusable: reason
extension HelloReply {
    private enum Kind {
        // On the wire; never renumber.
        static let welcome: UInt8 = 1
        static let refused: UInt8 = 2
        static let welcomeInRegion: UInt8 = 3
        static let welcomeWithID: UInt8 = 4
        static let settingsDiffer: UInt8 = 5
        static let twin: UInt8 = 6
        static let unusableStore: UInt8 = 7
    }

    /// Appends the kind of reply, followed by its fields.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .welcome(let version, let cluster, let node):
            buffer.writeInteger(Kind.welcome)
            buffer.writeInteger(version)
            try buffer.writeText(cluster, bytesMax: WireLimits.clusterBytesMax)
            try buffer.writeNode(node)
        case .welcomeInRegion(let version, let cluster, let node, let region):
            buffer.writeInteger(Kind.welcomeInRegion)
            buffer.writeInteger(version)
            buffer.write(cluster, node, region)
        case .welcomeWithID(let welcome):
            buffer.writeInteger(Kind.welcomeWithID)
            try welcome.encode(into: &buffer)
        case .refused(let reason, let cause):
            switch cause {
            case .other: buffer.writeInteger(Kind.refused)
            case .settings: buffer.writeInteger(Kind.settingsDiffer)
            case .twin: buffer.writeInteger(Kind.twin)
            case .unusableStore: buffer.writeInteger(Kind.unusableStore)
            }
            buffer.writeReason(reason)
            guard case .twin(let twin) = cause else { return }
            buffer.writeInteger(twin.startedAt.milliseconds)
            try twin.address.encode(into: &buffer)
            buffer.writeInteger(twin.process)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.welcome:
            let version = try buffer.readFixed(as: UInt16.self)
            let cluster = try buffer.readCountedString(bytesMax: WireLimits.clusterBytesMax)
            self = .welcome(protocolVersion: version, cluster: cluster, node: try buffer.readNode())
        case Kind.welcomeInRegion:
            self = try .welcomeInRegion(
                protocolVersion: buffer.readFixed(), cluster: buffer.read(), node: buffer.readNode(),
                region: buffer.read())
        case Kind.welcomeWithID: self = .welcomeWithID(try Welcome(decoding: &buffer))
        case Kind.refused: self = HelloReply(refusalText: try buffer.readReason())
        case Kind.settingsDiffer: self = .refused(reason: try buffer.readReason(), cause: .settings)
        case Kind.unusableStore: self = .refused(reason: try buffer.readReason(), cause: .unusableStore)
        case Kind.twin:
            let reason = try buffer.readReason()
            let twin = try TwinRefusal(
                startedAt: WallTime(milliseconds: buffer.readFixed()), address: PeerAddress(decoding: &buffer),
                process: buffer.readFixed())
            self = .refused(reason: reason, cause: .twin(twin))
        default: throw .invalid(field: "hello reply")
        }
    }
}

extension Welcome {
    /// The limit for the names of a region and of a node.
    private static let nameBytesMax = 255

    /// Appends protocol version, cluster, node, cluster ID, region and missing owner. Zero or an empty text stands for nil.
    fileprivate func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.protocolVersion)
        try buffer.writeText(self.cluster, bytesMax: WireLimits.clusterBytesMax)
        try buffer.writeNode(self.node)
        buffer.writeInteger(self.clusterID?.rawValue ?? 0)
        try buffer.writeText(self.region ?? "", bytesMax: Self.nameBytesMax)
        try buffer.writeText(self.missingOwner ?? "", bytesMax: Self.nameBytesMax)
    }

    /// Reads what `encode` wrote.
    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let version = try buffer.readFixed(as: UInt16.self)
        let cluster = try buffer.readCountedString(bytesMax: WireLimits.clusterBytesMax)
        let node = try buffer.readNode()
        let clusterID = ClusterID(rawValue: try buffer.readFixed())
        let region = try buffer.readCountedString(bytesMax: Self.nameBytesMax)
        let missingOwner = try buffer.readCountedString(bytesMax: Self.nameBytesMax)
        self.init(
            protocolVersion: version, cluster: cluster, node: node, region: region.isEmpty ? nil : region,
            clusterID: clusterID, missingOwner: missingOwner.isEmpty ? nil : missingOwner)
    }
}
