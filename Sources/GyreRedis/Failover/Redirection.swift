import GyreBase
import GyreExecutor
import NIOCore

/// Makes a node behave like a primary of Redis Cluster, which serves, lists and announces only the keys of its slots
/// (docs/internals/messaging.md#redirection).
///
/// Any node can serve any key, so a command is redirected only if its target is known to have the same map. Nodes that
/// disagree therefore never send a client back and forth.
final class Redirection {
    private static let crossSlot = ReplyError("CROSSSLOT Keys in request don't hash to the same slot")
    /// How long a node that has given up its slots redirects clients before it closes their connections.
    private static let handoverTime = TimeSpan.seconds(3)
    /// How long a client is still redirected after the nodes have begun to disagree. Otherwise a command could overtake
    /// an earlier one of its pipeline, which the client has yet to repeat on the other node.
    private static let persistence = TimeSpan.seconds(1)

    private unowned let service: RedisService
    private var map = SlotMap()
    private var digest: UInt64?
    /// The peers whose map is equal to `map`.
    private var agreeing: Set<NodeID> = []
    private(set) var localBlocks: Set<Int> = []
    /// The blocks whose keys this node lists. They always include its home, because a client that asks a node without
    /// slots has an outdated map, and may have asked the other nodes before they took over.
    private(set) var listedBlocks: Set<Int> = []
    /// When this node gave up its slots. Nil while it has slots, or if it has never had any.
    private var slotsLostAt: Instant?
    private var scans = OpenScans()

    init(_ service: RedisService) { self.service = service }

    /// Whether clients may still need a `MOVED` reply to learn that this node has given up its slots.
    var isHandingOver: Bool {
        guard let lostAt = self.slotsLostAt, self.map.holder(ofBlock: 0) != nil else { return false }
        return self.service.host.instant.since(lostAt) < Self.handoverTime
    }

    func update(_ map: SlotMap, digest: UInt64, members: [NodeID], offers: [Offer]) {
        let host = self.service.host
        self.agreeing = Set(offers.filter { $0.mapDigest == digest }.map(\.node))
        let hadSlots = !self.localBlocks.isEmpty
        self.map = map
        if digest != self.digest {
            self.digest = digest
            self.localBlocks = Set((0..<SlotMap.blockCount).filter { map.node(ofBlock: $0) == host.nodeID })
        }
        let home = members.firstIndex(of: host.nodeID).map { SlotMap.home(at: $0, of: members.count) } ?? 0..<0
        self.listedBlocks = self.localBlocks.union(home)
        guard self.localBlocks.isEmpty else {
            self.slotsLostAt = nil
            return
        }
        if hadSlots { self.slotsLostAt = host.instant }
        guard self.isHandingOver else { return }
        // Defer the replies, because this may be called in the middle of a command.
        host.schedule(after: .zero) { self.redirectBlockedClients() }
    }

    // MARK: - Commands with keys

    /// Throws `MOVED` if another node has the slot of the command's keys, and `CROSSSLOT` if they have several slots.
    func checkKeys(of command: Command, _ arguments: Arguments, for client: Client) throws(ReplyError) {
        let slot =
            command.keys.isFirstAlone
            ? ClusterShard.slot(of: arguments[1]) : try Self.commonSlot(of: command.keys(in: arguments))
        if let slot, let moved = self.moved(slot, for: client) { throw moved }
    }

    /// Throws `CROSSSLOT` unless all keys of a transaction have the same slot.
    func checkKeys(of calls: [Call]) throws(ReplyError) {
        _ = try Self.commonSlot(of: calls.flatMap { $0.command.keys(in: $0.arguments) })
    }

    private static func commonSlot(of keys: [ByteBuffer]) throws(ReplyError) -> Int? {
        guard let slot = keys.first.map(ClusterShard.slot(of:)) else { return nil }
        guard keys.dropFirst().allSatisfy({ ClusterShard.slot(of: $0) == slot }) else { throw Self.crossSlot }
        return slot
    }

    /// Returns the error that sends the client to the holder of `slot`, or nil if this node serves the client.
    private func moved(_ slot: Int, for client: Client) -> ReplyError? {
        let host = self.service.host
        guard let holder = self.map.holder(ofBlock: slot / SlotMap.slotsPerBlock), holder.node != host.nodeID else {
            return nil
        }
        if self.agreeing.contains(holder.node) {
            client.state.cluster.redirectedUntil = host.instant.advanced(by: Self.persistence)
        }
        guard host.instant < client.state.cluster.redirectedUntil else { return nil }
        return ReplyError("MOVED \(slot) \(holder.address.host):\(holder.address.port)")
    }

    /// Redirects the clients that wait in commands such as `BLPOP`, which would otherwise only lose their connections.
    private func redirectBlockedClients() {
        let clients = self.service.clients.values.compactMap(\.client).filter { $0.isBlocked && $0.state.cluster.isOn }
        for client in clients.sorted(by: { $0.state.number < $1.state.number }) {
            guard let name = client.blocked.flatMap({ $0.sources.first ?? $0.streams.first }),
                let moved = self.moved(ClusterShard.slot(of: name.key), for: client)
            else { continue }
            client.unblock(with: Reply(thrown: moved))
        }
    }

    // MARK: - Listings and notifications

    func holds(_ key: ByteBuffer) -> Bool { self.localBlocks.contains(SlotMap.block(of: key)) }

    /// Estimates this node's part of a key count. The parts of all holders add up to exactly `total`.
    func share(of total: Int) -> Int {
        self.localBlocks.reduce(0) { sum, block in
            sum + total * (block + 1) / SlotMap.blockCount - total * block / SlotMap.blockCount
        }
    }

    /// Returns the blocks that a scan lists. A scan keeps the blocks that this node has lost since it began, because
    /// its client does not ask their new holder.
    func resumeScan(at cursor: UInt64) -> Set<Int> {
        self.scans.take(cursor)?.union(self.listedBlocks) ?? self.listedBlocks
    }

    func suspendScan(at cursor: UInt64, listing blocks: Set<Int>) { self.scans.add(cursor, blocks) }
}
