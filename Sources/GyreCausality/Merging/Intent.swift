import GyreBase
import NIOCore

/// What a put does to the key that its writer has read, which its value alone does not say. It is never stored. Pure value.
package struct Intent: Equatable, Sendable {
    /// On the wire; never renumber.
    package enum Flag: UInt16, Sendable {
        /// Nothing of what was read goes on.
        case replaces = 1
        /// It puts a member.
        case adds = 2
        /// It is an `EXPIRE` or a `PERSIST`.
        case setsLifetime = 4
        /// Its string is the one that was read.
        case keepsValue = 8
        /// Its collection has numbers, and hidden ones.
        case hasNumbers = 16
        case hasHidden = 32
        /// Its expiry is no TTL that a client gave, and covers no sibling.
        case endsAlone = 64
        /// It is the joining write of a round.
        case settles = 128
        /// Its metadata was made from what was read, and lacks only what depends on its dot.
        case prepared = 256
        /// Its value is the HyperLogLog that was read, with more elements. Format 14.
        case hyperLogLog = 512
        /// It contains no write of a client, but only what other regions have sent. Format 23.
        case replays = 1_024
        /// Each entry of its journal lists the hidden numbers of the members that it changes. Format 23.
        case listsHidden = 2_048
    }

    private var flags: UInt16 = 0
    /// When the key expires, in milliseconds since 1970; nil to go by the put's TTL.
    package var expiry: UInt64?

    /// One without flags.
    package init(expiry: UInt64? = nil) { self.expiry = expiry }

    package func has(_ flag: Flag) -> Bool { self.flags & flag.rawValue != 0 }

    package mutating func set(_ flag: Flag, if isSo: Bool = true) { if isSo { self.flags |= flag.rawValue } }

    /// Takes note of the numbers in the collection that is put.
    package mutating func note(_ collection: Collection) {
        self.set(.hasNumbers, if: collection.hasNumbers)
        self.set(.hasHidden, if: collection.hasHidden)
    }

    fileprivate init?(_ field: ByteBuffer) {
        var reader = ByteReader(field)
        guard let flags = try? reader.readFixed(as: UInt16.self) else { return nil }
        self.flags = flags
        if reader.readableBytes > 0 { self.expiry = try? reader.readFixed() }
    }

    var encoded: ByteBuffer {
        var writer = ByteWriter(capacity: 10)
        writer.writeInteger(self.flags)
        if let expiry = self.expiry { writer.writeInteger(expiry) }
        return writer.finish()
    }
}

extension VersionMetadata {
    /// A put that has one merges by the rules, whatever its coordinator knows of the bucket.
    package var intent: Intent? { self.control(.intent).flatMap(Intent.init) }

    /// Whether the node that has read for this put did not merge by the rules.
    package var carriesRead: Bool { self.control(.read) != nil }

    /// The same for a put with that intent.
    package func intending(_ intent: Intent) -> VersionMetadata { self.replacing([], by: [(.intent, intent.encoded)]) }
}
