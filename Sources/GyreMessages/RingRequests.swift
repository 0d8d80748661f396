public import GyreBase
public import GyreRing

/// An operator's request about the ring. The node that executes it answers with its `RingReport`.
public enum RingRequest: Hashable, Sendable {
    /// Returns the report without changing anything.
    case report
    /// Admits a node that was started with the instruction to wait for `gyre join`.
    case join(NodeID)
    /// Makes the node hand over its data and leave. With `isForced`, it leaves even if fewer than N owners remain, or
    /// it cannot reach a majority.
    case leave(NodeID, isForced: Bool)
    /// Permanently removes a dead node. With `isForced`, it is removed even if it is alive, fewer than N owners
    /// remain, or `RemovalRisk` refuses.
    case remove(NodeID, isForced: Bool)
    /// Makes the first node, which must not own partitions yet, join in place of the second.
    case takePlace(NodeID, of: NodeID)
    /// Changes N to a value from 1 to 7. It is answered when the proposal is on disk.
    case replicas(Int)
    /// Puts a joining node on hold, or returns a leaving owner to `normal`.
    case withdraw(NodeID)
    /// Cancels the change that starts from this version of the ring. It has no effect until the proposal is decided.
    case cancel(version: UInt64)
    /// Makes the first node, which must not own partitions, rebuild the data of the second, which must be dead. This
    /// needs no ring change.
    case takeOver(NodeID, of: NodeID)

    /// The refusal to cancel a proposal that is not cancelable.
    public static let uncancelable =
        "this ring change cannot be canceled, because it gives the cluster its ID or began before an upgrade; "
        + "start or remove the nodes that are down, so that it can finish"

    /// The node that must execute the request; nil if any node can.
    public var subject: NodeID? {
        switch self {
        case .report, .remove, .replicas, .cancel: nil
        case .join(let node), .leave(let node, _), .takePlace(let node, _), .withdraw(let node), .takeOver(let node, _):
            node
        }
    }
}

/// The ring as one node sees it, and that node's progress in a ring change.
public struct RingReport: Hashable, Sendable {
    public var state: RingState
    /// The nodes that the change is waiting for at its current stage; empty if no change is in progress.
    public var waitsFor: [NodeID]
    /// The number of partitions that the node gains in the change.
    public var partitionsGained: UInt64
    /// The number of gained partitions that are still incomplete.
    public var partitionsMissing: UInt64
    /// The number of partitions that the node no longer owns but still has data for.
    public var partitionsForeign: UInt64
    /// The number of bytes fetched for the change so far.
    public var bytesFetched: UInt64
    /// The number of objects fetched for the change so far.
    public var keysFetched: UInt64
    /// How long the node has been fetching, in milliseconds.
    public var elapsedMilliseconds: UInt64

    /// Whether a ring change is in progress.
    public var isChanging: Bool { self.state.next != nil }
    public var isCancelable: Bool { self.state.isCancelable }
    public var isCanceling: Bool { self.state.isCanceling }
    public var isChangingReplicas: Bool { self.state.nextReplicas != nil }
    /// Whether the cluster has formed. From then on, ownership changes only through staged ring changes.
    public var isFormed: Bool { self.state.version > 0 }

    public init(
        state: RingState, waitsFor: [NodeID], partitionsGained: UInt64 = 0, partitionsMissing: UInt64 = 0,
        partitionsForeign: UInt64 = 0, bytesFetched: UInt64 = 0, keysFetched: UInt64 = 0,
        elapsedMilliseconds: UInt64 = 0
    ) {
        self.state = state
        self.waitsFor = waitsFor
        self.partitionsGained = partitionsGained
        self.partitionsMissing = partitionsMissing
        self.partitionsForeign = partitionsForeign
        self.bytesFetched = bytesFetched
        self.keysFetched = keysFetched
        self.elapsedMilliseconds = elapsedMilliseconds
    }
}

/// Nodes forward ring requests to each other. On the wire, by type:
///
/// - 1 report
/// - 2 join: node
/// - 3 leave: node, flag forced
/// - 4 remove: node, flag forced
/// - 5 replace (`takePlace`): node, old node
/// - 6 replicas (from version 13 on): u8 N
/// - 7 withdraw (from version 28 on): node
/// - 8 cancel (from version 28 on): u64 ring version
/// - 9 take over (from version 28 on): node, old node
extension RingRequest {
    private enum Kind {
        // On the wire; never renumber.
        static let report: UInt8 = 1
        static let join: UInt8 = 2
        static let leave: UInt8 = 3
        static let remove: UInt8 = 4
        static let takePlace: UInt8 = 5
        static let replicas: UInt8 = 6
        static let withdraw: UInt8 = 7
        static let cancel: UInt8 = 8
        static let takeOver: UInt8 = 9
    }

    /// Appends the kind, followed by the fields listed above.
    public func encode(into buffer: inout ByteWriter) {
        switch self {
        case .report: buffer.writeInteger(Kind.report)
        case .join(let node):
            buffer.writeInteger(Kind.join)
            buffer.writeInteger(node.rawValue)
        case .leave(let node, let isForced):
            buffer.writeInteger(Kind.leave)
            buffer.writeInteger(node.rawValue)
            buffer.writeInteger(isForced ? UInt8(1) : 0)
        case .remove(let node, let isForced):
            buffer.writeInteger(Kind.remove)
            buffer.writeInteger(node.rawValue)
            buffer.writeInteger(isForced ? UInt8(1) : 0)
        case .takePlace(let node, let old):
            buffer.writeInteger(Kind.takePlace)
            buffer.writeInteger(node.rawValue)
            buffer.writeInteger(old.rawValue)
        case .replicas(let count):
            buffer.writeInteger(Kind.replicas)
            buffer.writeInteger(UInt8(clamping: count))
        case .withdraw(let node):
            buffer.writeInteger(Kind.withdraw)
            buffer.writeInteger(node.rawValue)
        case .cancel(let version):
            buffer.writeInteger(Kind.cancel)
            buffer.writeInteger(version)
        case .takeOver(let node, let old):
            buffer.writeInteger(Kind.takeOver)
            buffer.writeInteger(node.rawValue)
            buffer.writeInteger(old.rawValue)
        }
    }

    /// Reads what `encode` wrote.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        func node() throws(DecodeError) -> NodeID {
            let value = try buffer.readFixed(as: UInt64.self)
            guard value != 0 else { throw .invalid(field: "node") }
            return NodeID(rawValue: value)
        }
        func flag() throws(DecodeError) -> Bool {
            let value = try buffer.readFixed(as: UInt8.self)
            guard value <= 1 else { throw .invalid(field: "flag") }
            return value == 1
        }
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.report: self = .report
        case Kind.join: self = .join(try node())
        case Kind.leave: self = .leave(try node(), isForced: try flag())
        case Kind.remove: self = .remove(try node(), isForced: try flag())
        case Kind.takePlace: self = .takePlace(try node(), of: try node())
        case Kind.replicas: self = .replicas(try buffer.readReplicas())
        case Kind.withdraw: self = .withdraw(try node())
        case Kind.cancel: self = .cancel(version: try buffer.readFixed())
        case Kind.takeOver: self = .takeOver(try node(), of: try node())
        default: throw .invalid(field: "ring request")
        }
    }
}

/// A ring response consists of the ring state, a list of the nodes that the change is waiting for, and six u64 values:
/// the partitions that the node gains, those of them that are still incomplete, the partitions that it still stores but
/// no longer owns, bytes fetched, keys fetched, and elapsed time in ms.
extension RingReport {
    /// Appends the state, the awaited nodes, and then the statistics.
    public func encode(into buffer: inout ByteWriter) {
        self.state.encode(into: &buffer)
        buffer.writeVarint(UInt64(self.waitsFor.count))
        for node in self.waitsFor { buffer.writeInteger(node.rawValue) }
        for figure in [
            self.partitionsGained, self.partitionsMissing, self.partitionsForeign, self.bytesFetched, self.keysFetched,
            self.elapsedMilliseconds,
        ] { buffer.writeInteger(figure) }
    }

    /// Reads what `encode` wrote.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let state = try RingState(decoding: &buffer)
        let count = try buffer.readVarint()
        guard count <= UInt64(2 * Ring.membersMax) else {
            throw .tooMany(count: count, countMax: UInt64(2 * Ring.membersMax))
        }
        guard Int(count) * 8 <= buffer.readableBytes else { throw .truncated }
        var waitsFor: [NodeID] = []
        waitsFor.reserveCapacity(Int(count))
        for _ in 0..<count { waitsFor.append(NodeID(rawValue: try buffer.readFixed(as: UInt64.self))) }
        var figures: [UInt64] = []
        for _ in 0..<6 { figures.append(try buffer.readFixed(as: UInt64.self)) }
        self.init(
            state: state, waitsFor: waitsFor, partitionsGained: figures[0], partitionsMissing: figures[1],
            partitionsForeign: figures[2], bytesFetched: figures[3], keysFetched: figures[4],
            elapsedMilliseconds: figures[5])
    }
}
