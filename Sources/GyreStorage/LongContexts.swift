public import GyreBase
public import GyreCausality
public import NIOCore

extension NodeID {
    /// An author ID that shares its upper 32 bits with this node's ID, so that its dots can be attributed to the node.
    public func author(drawn random: UInt64) -> NodeID {
        NodeID(rawValue: self.rawValue & ~0xFFFF_FFFF | max(1, random >> 32))
    }
}

extension RecordRules {
    /// A causal context with this many entries is *long*. Writes then prefer coordinators that already appear in it.
    private static let longContextEntries = 64

    /// The context of an encoded record, or nil if it has fewer than `longContextEntries` entries.
    public static func longContext(of record: ByteBuffer) -> VersionVector? {
        // Skip decoding if the record is too short to hold a long context. The write itself reports a malformed record.
        guard record.readableBytes > Self.longContextEntries * MemoryLayout<NodeID>.size,
            let context = try? Siblings.context(of: record)
        else { return nil }
        return context.entries.count >= Self.longContextEntries ? context : nil
    }

    /// Whether a version can be added to a record with this context. A full context has no room for a new author ID.
    ///
    /// A delete must remain possible, because only its garbage collection shortens the context. Its marker therefore takes
    /// an earlier author ID of the same node. Any dots of that ID that the node has forgotten are deleted too.
    static func fit(_ version: inout Version, into context: VersionVector) -> Bool {
        let dot = version.dot
        guard context.entries.count >= VersionVector.actorsMax, context.counter(of: dot.node) == 0 else { return true }
        guard version.metadata.isEnding,
            let earlier = context.entries.first(where: {
                $0.node.rawValue >> 32 == dot.node.rawValue >> 32 && $0.counter < dot.counter
            })
        else { return false }
        version = Version(
            dot: Dot(node: earlier.node, counter: dot.counter), time: version.time, expiry: version.expiry,
            metadata: version.metadata,
            value: version.value)
        return true
    }

    /// Refuses a put that would add an entry to a long context, if another coordinator may take it (`mayDelegate`).
    static func refusal(toExtend stored: StoredRecord, by update: Update) -> StorageRefusal? {
        guard case .present(let record) = stored, let context = self.longContext(of: record.body),
            case .put(let version, _, _, _, _, _, _, _, _, mayDelegate: true) = update,
            context.counter(of: version.dot.node) == 0
        else { return nil }
        return .longContext(context)
    }
}
