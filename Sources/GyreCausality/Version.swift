public import GyreBase
public import NIOCore

/// The value that one put stored for a key. Concurrent versions are siblings.
///
/// The buffers may be slices, which keep their source buffer alive. Safe to use from any thread.
public struct Version: Hashable, Sendable {
    /// The unique identifier of the put.
    public let dot: Dot
    /// When the coordinator accepted the put. Used for display and last-write-wins, never for causality.
    public let time: HybridTime
    /// When the value expires, or nil if it has no TTL.
    public let expiry: WallTime?
    /// The content type, the client's fields and the control fields.
    public let metadata: VersionMetadata
    /// The value itself, at most `valueBytesMax` bytes.
    public let value: ByteBuffer

    /// The maximum value size that the decoder accepts. The limit for clients is lower (32 MiB by default).
    public static let valueBytesMax = 256 << 20

    public init(dot: Dot, time: HybridTime, expiry: WallTime?, metadata: VersionMetadata, value: ByteBuffer) {
        invariant(value.readableBytes <= Self.valueBytesMax, "value of \(value.readableBytes) bytes")
        self.dot = dot
        self.time = time
        self.expiry = expiry
        self.metadata = metadata
        self.value = value
    }

    /// Whether the value has expired at `wall`. If `date` is given, the value must also have been written at or after
    /// it.
    public func isExpired(at wall: WallTime, datedSince date: WallTime? = nil) -> Bool {
        guard let expiry = self.expiry else { return false }
        return expiry <= wall && date.map { $0 <= self.time.wall } ?? true
    }
}

/// The versions that the writer of a put or a delete has seen, and that the write therefore supersedes.
public enum Seen: Hashable, Sendable {
    /// The versions that this context covers. The writer received it in an earlier response.
    case given(VersionVector)
    /// All versions that the coordinator stores.
    case overwrite
    /// No versions. A put becomes a sibling of all existing versions, and a delete removes nothing.
    case blind

    /// Whether the writer had seen the stored version with this dot.
    public func covers(_ dot: Dot) -> Bool {
        switch self {
        case .given(let context): context.covers(dot)
        case .overwrite: true
        case .blind: false
        }
    }
}
