import GyreBase
import GyreExecutor
import NIOCore

/// The commands with which Redis Cluster clients discover the nodes (docs/using/failover.md#redis-cluster-clients).
enum ClusterCommands {
    static let cluster = Command(
        "cluster", arity: -2, .container,
        refine: { arguments, flags in
            let subcommand = arguments.keyword(1)
            if subcommand == "COUNTKEYSINSLOT" || subcommand == "GETKEYSINSLOT" {
                flags.formUnion([.walks, .noMulti, .noScript])
            }
        }, handler: .client(Self.run))

    static let connectionCommands: [Command] = [
        Self.accepted("readonly", [.anytime, .fast]), Self.accepted("readwrite", [.anytime, .fast]),
        Self.accepted("asking", .fast),
        .client("gyre.standalone", arity: 1, [.noScript, .anytime, .fast]) { _, client in
            client.state.cluster.isStandalone = true
            return .ok
        },
    ]

    private static let disabled = ReplyError("ERR This instance has cluster support disabled")

    /// Builds a command that only replies `OK`. There are no replicas or migrating slots for it to select.
    private static func accepted(_ name: String, _ flags: Command.Flags) -> Command {
        .client(name, arity: 1, flags) { _, client in
            guard client.state.cluster.isOffered else { throw Self.disabled }
            return .ok
        }
    }

    /// Implements `CLIENT MAINT_NOTIFICATIONS ON|OFF [option value]...`. The options are ignored, because they
    /// configure notifications that Gyre never sends.
    static func chooseNotifications(_ arguments: Arguments, _ client: Client) throws {
        guard client.state.cluster.isOffered else { throw ReplyError.subcommand(arguments) }
        guard arguments.count % 2 == 1 else { throw ReplyError.syntax }
        client.state.cluster.wantsNotifications = try arguments.isFirst(of: ("ON", "OFF"), at: 2)
        client.service.clusterMode.addListener(client)
    }

    @Sendable private static func run(_ arguments: Arguments, _ client: Client) throws -> Reply? {
        guard client.state.cluster.isOffered else { throw Self.disabled }
        let service = client.service
        switch (arguments.keyword(1), arguments.count) {
        case ("SLOTS", 2): return Self.slots(try service.clusterMode.giveMap())
        case ("SHARDS", 2): return Self.shards(try service.clusterMode.giveMap(), service.clusterMode.holders)
        case ("NODES", 2): return .text(Self.nodes(try service.clusterMode.giveMap(), service))
        case ("INFO", 2): return .text(Self.info(service))
        case ("MYID", 2), ("MYSHARDID", 2): return .text(Self.id(of: service.host.nodeID))
        case ("KEYSLOT", 3): return .count(ClusterShard.slot(of: arguments[2]))
        case ("COUNTKEYSINSLOT", 3), ("GETKEYSINSLOT", 4):
            try Self.listSlot(arguments, client)
            return nil
        case ("REPLICAS", 3), ("SLAVES", 3):
            let nodes = service.clusterMode.holders.map(\.node) + [service.host.nodeID]
            guard nodes.contains(where: { ByteBuffer(string: Self.id(of: $0)) == arguments[2] }) else {
                throw ReplyError("ERR Unknown node \(arguments.shown(2, 64))")
            }
            return .array([])
        default: throw ReplyError.subcommand(arguments)
        }
    }

    private static func listSlot(_ arguments: Arguments, _ client: Client) throws {
        let slot = try arguments.integer(2)
        let limit: Int? = arguments.count == 4 ? Int(try arguments.integer(3)) : nil
        guard slot >= 0, slot < ClusterShard.slotCount, limit ?? 0 >= 0 else {
            throw ReplyError(limit == nil ? "ERR Invalid slot" : "ERR Invalid slot or number of keys")
        }
        let job = try Listings.keys(inSlot: Int(slot), limit: limit, for: client)
        client.enter(KeyAccess(.read, []), .other, bytes: arguments.keptBytes, values: 128, job)
    }

    /// Returns the node's ID, padded to the 40 hexadecimal digits that clients expect.
    private static func id(of node: NodeID) -> String { node.description + String(repeating: "0", count: 24) }

    private static func slots(_ map: SlotMap) -> Reply {
        let entries = map.runs.map { run -> Reply in
            let address = run.holder.address
            let node: [Reply] = [
                .text(address.host), .count(address.port), .text(Self.id(of: run.holder.node)), .map([]),
            ]
            return .array([.count(run.slots.lowerBound), .count(run.slots.upperBound), .array(node)])
        }
        return .array(entries)
    }

    private static func shards(_ map: SlotMap, _ holders: [SlotHolder]) -> Reply {
        let shards = holders.map { holder -> Reply in
            let bounds: [Int] = map.slots(of: holder.node).flatMap { [$0.lowerBound, $0.upperBound] }
            let fields: KeyValuePairs<String, Reply> = [
                "id": .text(Self.id(of: holder.node)), "port": .count(holder.address.port),
                "ip": .text(holder.address.host), "endpoint": .text(holder.address.host), "role": .text("master"),
                "replication-offset": .integer(0), "health": .text("online"),
            ]
            let node = Reply.map(fields.map { (.text($0.key), $0.value) })
            return .map([(.text("slots"), .array(bounds.map { .count($0) })), (.text("nodes"), .array([node]))])
        }
        return .array(shards)
    }

    private static func nodes(_ map: SlotMap, _ service: RedisService) -> String {
        let lines = service.clusterMode.holders.map { holder -> String in
            let flags = holder.node == service.host.nodeID ? "myself,master" : "master"
            let fields: [String] = [
                Self.id(of: holder.node), "\(holder.address.host):\(holder.address.port)@0", flags, "-", "0", "0",
                "\(holder.since)", "connected",
            ]
            let slots = map.slots(of: holder.node).map { "\($0.lowerBound)-\($0.upperBound)" }
            return (fields + slots).joined(separator: " ") + "\n"
        }
        return lines.joined()
    }

    private static func info(_ service: RedisService) -> String {
        let mode = service.clusterMode
        let slotCount = mode.holders.isEmpty ? 0 : ClusterShard.slotCount
        let highestEpoch = max(mode.localEpoch, mode.holders.last?.since ?? 0)
        let lines: [String] = [
            "cluster_state:\(mode.refusal == nil ? "ok" : "fail")", "cluster_slots_assigned:\(slotCount)",
            "cluster_slots_ok:\(slotCount)", "cluster_slots_pfail:0", "cluster_slots_fail:0",
            "cluster_known_nodes:\(mode.holders.count + (mode.localEpoch == 0 ? 1 : 0))",
            "cluster_size:\(mode.holders.count)", "cluster_current_epoch:\(highestEpoch)",
            "cluster_my_epoch:\(mode.localEpoch)",
        ]
        return lines.map { $0 + "\r\n" }.joined()
    }
}

extension Client {
    /// Whether the client is treated as a Redis Cluster client.
    public var usesSlots: Bool { self.state.cluster.isOn }
}
