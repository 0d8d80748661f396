public import GyreBase

/// What a member tells a node that may take over from a dead owner, or is doing so (docs/internals/takeovers.md).
public struct TakeoverView: Hashable, Sendable {
    /// How long the member has considered each dead member dead.
    public var deadMilliseconds: [NodeID: UInt64]
    /// For each node that is taking over, the version of its member record that this member has stored.
    public var storedVersions: [NodeID: UInt64]
    /// Whether the member is rebuilding its data or is damaged.
    public var isIncomplete: Bool
    /// Whether the member is waiting too, and is able to take over.
    public var isCandidate: Bool
    public var diskBytes: UInt64

    public init(_ status: NodeStatus, storedVersions: [NodeID: UInt64]) {
        let unable: [TakeoverObstacle] = [.disabled, .otherZone, .diskSpace]
        self.deadMilliseconds = status.peers.deadMilliseconds
        self.storedVersions = storedVersions
        self.isIncomplete = !status.damage.shortfall.isDisjoint(with: [.damage, .outdated, .rebuilding])
        self.isCandidate = status.takeover.map { !unable.contains($0.obstacle) } ?? false
        self.diskBytes = status.diskBytes
    }
}

/// On the wire, each dictionary is a list of nodes in ascending order, followed by a list of their numbers.
extension TakeoverView: Field {
    public func encode(into writer: inout ByteWriter) {
        for numbers in [self.deadMilliseconds, self.storedVersions] {
            let entries = numbers.sorted { $0.key < $1.key }
            writer.write(entries.map(\.key), entries.map(\.value))
        }
        writer.write(self.isIncomplete, self.isCandidate, self.diskBytes)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.deadMilliseconds = try Self.numbers(decoding: &reader)
        self.storedVersions = try Self.numbers(decoding: &reader)
        self.isIncomplete = try reader.read()
        self.isCandidate = try reader.read()
        self.diskBytes = try reader.read()
    }

    private static func numbers(decoding reader: inout ByteReader) throws(DecodeError) -> [NodeID: UInt64] {
        let nodes: [NodeID] = try reader.read()
        let numbers: [UInt64] = try reader.read()
        guard nodes.count == numbers.count, zip(nodes, nodes.dropFirst()).allSatisfy({ $0 < $1 }) else {
            throw .invalid(field: "takeover view")
        }
        return Dictionary(uniqueKeysWithValues: zip(nodes, numbers))
    }
}
