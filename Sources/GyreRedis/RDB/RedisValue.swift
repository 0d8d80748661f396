import GyreBase
public import GyreCausality
public import GyreExecutor
public import NIOCore

/// The complete value of a key.
public enum RedisValue: Sendable {
    case string(ByteBuffer)
    indirect case collection(Collection)

    /// Reads the value of a key. Returns nil if the key does not exist.
    public init?(_ key: inout KeyState) throws(KeyError) {
        if let kind = key.kind, key.exists {
            self = .collection(try key.collection(kind))
        } else if key.exists, let bytes = try key.string() {
            self = .string(bytes)
        } else {
            return nil
        }
    }

    /// The approximate stored size.
    public var bytes: Int {
        switch self {
        case .string(let bytes): bytes.readableBytes
        case .collection(let members): members.bytes
        }
    }

    /// Returns the expiries of the hash fields that expire after `now`.
    public func fieldExpiries(after now: UInt64) -> [UInt64] {
        guard case .collection(let hash) = self, hash.kind == .hash, hash.count(at: .max) < hash.count(at: 0) else {
            return []
        }
        return hash.pairs(at: now).compactMap { hash.end(of: $0.key) }
    }
}

/// Why Gyre cannot hold a key that Redis can.
public enum Unsupported: Error, Equatable, Sendable, CustomStringConvertible {
    case tooLarge
    /// A type of a module, or one that only Redis has.
    case type(String)
    case key
    case database

    /// A human-readable reason.
    public var description: String {
        switch self {
        case .tooLarge:
            "the value is too large: the limit is \(KeyState.valueBytesMax >> 20) MiB for a string, "
                + "\(Collection.bytesMax >> 20) MiB for a collection (\(CollectionLimits.large.bytesMax >> 20) MiB in a strict "
                + "database), and \(Collection.listBytesMax >> 30) GiB for a "
                + "list that is imported without --follow or --scan"
        case .type(let name): "Gyre does not support \(name)"
        case .key: "a key must be 1 to \(ObjectName.keyBytesMax) bytes long"
        case .database: "Gyre supports only databases 0 to \(Database.count - 1)"
        }
    }
}
