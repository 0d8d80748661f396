import GyreBase
import NIOCore

/// The progress of rebuilding a lost disk from the other owners.
///
/// Until a partition has been compared with all its other owners, this node accepts writes to it, but neither answers
/// reads nor coordinates. A write may have been acknowledged with the help of the lost disk. A read of this node and of
/// a replica that missed the write would then not return it.
struct Rebuild {
    /// The cluster state on which a plan is based. The rebuild is planned again when this changes.
    struct Ground: Equatable {
        let ring: UInt64
        let banned: [NodeID]
    }

    /// The contents of the document that marks a store as rebuilt.
    static var endDocument: ByteBuffer { ByteBuffer(integer: UInt8(1)) }

    /// Nil if the rebuild must be planned again.
    var ground: Ground?
    /// For each partition, the owners that it has yet to be compared with. A rebuilt partition has no entry.
    var waiting: [Int: [NodeID]] = [:]
    /// For each partition, the owners that it has been compared with.
    var compared: [Int: [NodeID]] = [:]
}
