import GyreBase
import NIOCore

/// Where Redis clients reach a node.
public struct RedisAddress: Equatable, Sendable {
    let host: String
    let port: UInt16

    /// `host` has no brackets, even if it is an IPv6 address.
    public init(host: String, port: UInt16) { (self.host, self.port) = (host, port) }
}

/// A node's announcement of whether and where it serves Redis clients.
struct Offer: Equatable {
    // Whether the node accepts clients. The raw values are sent on the wire, so never change them.
    enum Standing: UInt8 {
        /// The node accepts no clients.
        case closed = 0
        /// The node has just started, or is joining or leaving. It gets clients only if no node is open.
        case reserve = 1
        case open = 2
    }

    /// The node's role for Redis Cluster clients.
    enum ClusterRole: Equatable {
        /// The node runs with `--resp-cluster off`.
        case standalone
        /// The node is starting, joining, leaving, stopping or degraded.
        case withoutSlots
        /// `since` is a cluster time in milliseconds, and never 0.
        case holdsSlots(since: UInt64)

        /// The value of `since` on the wire.
        var since: UInt64 {
            guard case .holdsSlots(let since) = self else { return 0 }
            return since
        }
    }

    let node: NodeID
    let standing: Standing
    let address: RedisAddress
    /// Whether the node fsyncs a write before acknowledging it.
    let syncs: Bool
    /// Whether the node knows that a client has sent `SENTINEL`.
    let isAsked: Bool
    /// Whether the node repeats its offer with every heartbeat. If not, its silence does not indicate a failure.
    var beats = true
    var clusterRole = ClusterRole.standalone
    /// In cluster mode, the `SlotMap.digest` of the sender's map.
    var mapDigest: UInt64 = 0

    /// The flags on the wire.
    private struct Flags: OptionSet {
        let rawValue: UInt8

        static let syncs = Flags(rawValue: 1)
        static let isAsked = Flags(rawValue: 2)
        static let skipsBeats = Flags(rawValue: 4)
        static let wantsReply = Flags(rawValue: 8)
        static let isClusterNode = Flags(rawValue: 16)
        static let redirects = Flags(rawValue: 64)
    }

    /// Encodes the offer. With `wantsReply`, the receiver answers with its own offer.
    func encoded(wantsReply: Bool) -> ByteBuffer {
        var flags: Flags = []
        if self.syncs { flags.insert(.syncs) }
        if self.isAsked { flags.insert(.isAsked) }
        if !self.beats { flags.insert(.skipsBeats) }
        if wantsReply { flags.insert(.wantsReply) }
        if self.clusterRole != .standalone { flags.formUnion([.isClusterNode, .redirects]) }
        var writer = ByteWriter()
        writer.writeInteger(self.standing.rawValue)
        writer.writeInteger(flags.rawValue)
        writer.writeCounted(self.address.host)
        writer.writeInteger(self.address.port)
        if flags.contains(.isClusterNode) {
            writer.writeInteger(self.clusterRole.since)
            writer.writeInteger(0 as UInt64)
            writer.writeInteger(self.mapDigest)
        }
        return writer.finish()
    }
}

/// The body of `RedisMessage.offer` has a u8 standing, u8 flags and the address for Redis clients.
///
/// - standing 0: The node accepts no clients.
/// - standing 1: The node accepts clients only if no node has standing 2.
/// - standing 2: The node accepts clients.
/// - flag 1: The node syncs a write before it acknowledges it.
/// - flag 2: A client has sent `SENTINEL`.
/// - flag 4: The node does not repeat its offer every 500 ms, so its silence means nothing.
/// - flag 8: The receiver answers with its own offer.
/// - flag 16: The node runs in cluster mode.
/// - flag 32: Ignored. The previous release sets it during a flush.
/// - flag 64: The node redirects clients. Sent with flag 16. A node of the previous release may send flag 16 alone, and
///   then gets no slots, because it would not list their keys.
///
/// With flag 64, three u64 follow the address: the cluster time in ms since which the node has held hash slots or 0, an
/// unused field, and the digest of the node's slot map.
extension Offer {
    static func decode(_ message: ByteBuffer, from node: NodeID) -> (offer: Offer, wantsReply: Bool)? {
        var reader = ByteReader(message)
        guard let standing = (try? reader.readFixed(as: UInt8.self)).flatMap(Standing.init),
            let flags = (try? reader.readFixed(as: UInt8.self)).map(Flags.init(rawValue:)),
            let host = try? reader.readCountedString(bytesMax: 255), let port = try? reader.readFixed(as: UInt16.self)
        else { return nil }
        var offer = Offer(
            node: node, standing: standing, address: RedisAddress(host: host, port: port),
            syncs: flags.contains(.syncs), isAsked: flags.contains(.isAsked), beats: !flags.contains(.skipsBeats))
        if flags.contains(.redirects) {
            guard let since = try? reader.readFixed(as: UInt64.self), (try? reader.readFixed(as: UInt64.self)) != nil,
                let mapDigest = try? reader.readFixed(as: UInt64.self)
            else { return nil }
            offer.clusterRole = since == 0 ? .withoutSlots : .holdsSlots(since: since)
            offer.mapDigest = mapDigest
        }
        return (offer, flags.contains(.wantsReply))
    }
}

extension [Offer] {
    /// Chooses the node for the clients on a host by rendezvous hashing. Nodes that know the same offers agree without
    /// communicating, and adding or removing a node moves only that node's hosts.
    func choice(for clientHost: String) -> Offer? {
        func isLoopback(_ host: String) -> Bool { host.hasPrefix("127.") || host == "::1" || host == "localhost" }
        // A node that listens on `::` sees IPv4 clients with this prefix.
        let host = clientHost.hasPrefix("::ffff:") ? String(clientHost.dropFirst(7)) : clientHost
        func rank(_ offer: Offer) -> (Int, Int, UInt8, UInt64) {
            let isInReach = isLoopback(host) || !isLoopback(offer.address.host)
            // Prefer a node that serves every key, because a Sentinel client does not follow redirections.
            let servesAllKeys = offer.clusterRole == .standalone
            let hash = StableHash.xxh3(host, seed: offer.node.rawValue)
            return (isInReach ? 1 : 0, servesAllKeys ? 1 : 0, offer.standing.rawValue, hash)
        }
        return self.max { rank($0) < rank($1) }
    }
}
