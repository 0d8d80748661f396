import GyreBase
import NIOCore

/// Describes how a put relates to the value that its writer read, which the new value alone does not show. It is never
/// stored.
public struct Intent: Equatable, Sendable {
    /// The raw values are part of the wire format. Never renumber them.
    public enum Flag: UInt16, Sendable {
        /// The put replaces the value that was read, and carries none of it forward.
        case replaces = 1
        /// The put adds or sets a member.
        case adds = 2
        /// The put is an `EXPIRE` or a `PERSIST`.
        case setsLifetime = 4
        /// The put keeps the string that was read.
        case keepsValue = 8
        /// The collection has incremented members. `hasHidden` means that it has `HiddenNumbers`.
        case hasNumbers = 16
        case hasHidden = 32
        /// The expiry is not a TTL set by a client, and does not apply to siblings.
        case endsAlone = 64
        /// The put joins siblings for a garbage collection round.
        case settles = 128
        /// `Heads.prepare` has completed the metadata, except for the parts that depend on the dot.
        case prepared = 256
        /// The value is the HyperLogLog that was read, with more elements.
        case hyperLogLog = 512
        /// The put contains only writes received from other regions.
        case replays = 1_024
        /// Each journal entry includes the `HiddenNumbers` of the members that it changes.
        case listsHidden = 2_048
        /// The string was computed from the one that was read, as by `APPEND`. It merges like a `SET`.
        case keepsOrigin = 4_096
        /// The value is a hash that has fields, none of which expires.
        case hasPermanentFields = 8_192
    }

    private var flags: UInt16 = 0
    /// When the key expires, in milliseconds since 1970. If nil, the put's TTL applies.
    public var expiry: UInt64?

    public init(expiry: UInt64? = nil) { self.expiry = expiry }

    public func has(_ flag: Flag) -> Bool { self.flags & flag.rawValue != 0 }

    public mutating func set(_ flag: Flag, if isSo: Bool = true) { if isSo { self.flags |= flag.rawValue } }

    /// Sets `hasNumbers` and `hasHidden` from the collection that is being written.
    public mutating func note(_ collection: Collection) {
        self.set(.hasNumbers, if: collection.hasNumbers)
        self.set(.hasHidden, if: collection.hasHidden)
    }

    fileprivate init?(_ field: ByteBuffer) {
        var reader = ByteReader(field)
        guard let flags = try? reader.readFixed(as: UInt16.self) else { return nil }
        self.flags = flags
        if reader.readableBytes > 0 { self.expiry = try? reader.readFixed() }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeInteger(self.flags)
        if let expiry = self.expiry { writer.writeInteger(expiry) }
    }
}

extension VersionMetadata {
    /// The put's intent. A put with an intent follows the `lww` merge rules, whatever bucket properties its coordinator
    /// has.
    public var intent: Intent? { self.control(.intent).flatMap(Intent.init) }

    /// Whether the put carries the `Counter` that its writer read, which means that the reading node did not use the
    /// `lww` merge rules.
    public var carriesRead: Bool { self.has(.read) }

    /// A copy with `intent` added.
    public func intending(_ intent: Intent) -> VersionMetadata {
        var writer = ControlWriter(copying: self, without: 0, extraBytes: 24)
        writer.write(.intent, by: intent.encode)
        return writer.finish()
    }
}
