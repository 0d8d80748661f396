package import GyreBase
package import NIOCore

/// One value of a key as one put stored it; several at once are siblings.
///
/// Pure value; safe from any thread. The buffers may be slices that keep the bytes they were read from alive.
package struct Version: Hashable, Sendable {
    /// The name of the put; no other put has it.
    package let dot: Dot
    /// When the coordinator took the put, for people and last-write-wins buckets; never for causality.
    package let time: HybridTime
    /// From when on the value is no longer shown; nil when it lives until it is superseded.
    package let expiry: WallTime?
    /// What the client said about the value.
    package let metadata: VersionMetadata
    /// The value itself, at most `valueBytesMax` bytes.
    package let value: ByteBuffer

    /// The longest value that is decoded. What clients may store is configured lower (32 MiB by default).
    package static let valueBytesMax = 256 << 20

    /// Names what one put stored.
    package init(dot: Dot, time: HybridTime, expiry: WallTime?, metadata: VersionMetadata, value: ByteBuffer) {
        invariant(value.readableBytes <= Self.valueBytesMax, "value of \(value.readableBytes) bytes")
        self.dot = dot
        self.time = time
        self.expiry = expiry
        self.metadata = metadata
        self.value = value
    }

    /// True when the value is no longer to be shown at `wall`, and was written since `date` if there is one.
    package func isExpired(at wall: WallTime, datedSince date: WallTime? = nil) -> Bool {
        guard let expiry = self.expiry else { return false }
        return expiry <= wall && date.map { $0 <= self.time.wall } ?? true
    }
}

/// What the writer of a put or a delete has seen of the key.
package enum Seen: Hashable, Sendable {
    /// Exactly what this context covers; it came with an earlier answer.
    case given(VersionVector)
    /// Whatever the coordinator holds.
    case overwrite
    /// Nothing: a put becomes a sibling of everything there is, a delete removes nothing.
    case blind

    /// Whether the writer had seen a version that is held.
    package func covers(_ dot: Dot) -> Bool {
        switch self {
        case .given(let context): context.covers(dot)
        case .overwrite: true
        case .blind: false
        }
    }
}
