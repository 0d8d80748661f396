import GyreBase
package import GyreCausality
package import NIOCore

extension RecordRules {
    /// A causal context with this many entries is *long*. Writes then prefer coordinators that already appear in it.
    private static let longContextEntries = 64

    /// The context of an encoded record, or nil if it has fewer than `longContextEntries` entries.
    package static func longContext(of record: ByteBuffer) -> VersionVector? {
        // Skip decoding if the record is too short to hold a long context. The write itself reports a malformed record.
        guard record.readableBytes > Self.longContextEntries * MemoryLayout<NodeID>.size,
            let context = try? Siblings.context(of: record)
        else { return nil }
        return context.entries.count >= Self.longContextEntries ? context : nil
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
