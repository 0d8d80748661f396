import GyreBase
import GyreExecutor
import NIOCore

/// The commands that clients send to a Sentinel and to the node that it names (docs/using/failover.md).
enum SentinelCommands {
    static let commands: [Command] = [
        .client("sentinel", arity: -2, [.noScript, .anytime, .noMulti, .container], run: Self.sentinel),
        .client("role", arity: 1, [.noScript, .anytime, .fast]) { _, _ in
            .array([.text("master"), .integer(0), .array([])])
        },
    ]

    /// The subcommands that ask for the primary's address. Their names are too long for a `Keyword`.
    private static let addressRequests = ["get-master-addr-by-name", "get-primary-addr-by-name"]

    @Sendable private static func sentinel(_ arguments: Arguments, _ client: Client) throws -> Reply? {
        let sentinel = client.service.sentinel
        sentinel.isAsked = true
        sentinel.review()
        let chosen = sentinel.offers.choice(for: client.connection?.remoteHost ?? "")
        let others = sentinel.offers.filter { $0.node != client.service.host.nodeID }
        let name = sentinel.names.first { arguments.count == 3 && ByteBuffer(string: $0) == arguments[2] }
        let unknown = Reply.error("ERR No such master with that name")
        func master(_ name: String) -> Reply {
            Self.instance(
                name, chosen, flags: chosen == nil ? "s_down,o_down,master" : "master",
                [
                    "role-reported": "master", "config-epoch": "0", "num-slaves": "0",
                    "num-other-sentinels": "\(others.count)", "quorum": "\(client.service.host.nodesNeeded)",
                ])
        }
        switch (arguments.keyword(1), arguments.count) {
        case ("MASTERS", 2), ("PRIMARIES", 2): return .array(sentinel.names.map(master))
        case ("MASTER", 3), ("PRIMARY", 3): return name.map(master) ?? unknown
        case ("MYID", 2): return .text(client.service.host.nodeID.description)
        case ("CKQUORUM", 3): return name == nil ? unknown : Self.checkQuorum(sentinel, hasMaster: chosen != nil)
        case ("SENTINELS", 3):
            return name == nil ? unknown : .array(others.map { Self.instance("\($0.node)", $0, flags: "sentinel") })
        // Report no replicas, because libraries refuse a replica whose `ROLE` reply says that it is a primary. Most
        // libraries then read from the primary.
        case ("REPLICAS", 3), ("SLAVES", 3): return name == nil ? unknown : .array([])
        case (_, 3) where Self.addressRequests.contains(arguments.shown(1, 32).lowercased()):
            guard name != nil else { return .nullArray }
            if let address = chosen?.address { return .array([.text(address.host), .text("\(address.port)")]) }
            // Only closing the connection makes every library try the next Sentinel. Predis gives up after a null, and
            // redis-rb after an error.
            client.connection?.endAfterReplies()
            return nil
        default: throw ReplyError.subcommand(arguments)
        }
    }

    /// Implements `SENTINEL CKQUORUM`. Health checks parse the first word of the reply and the number.
    private static func checkQuorum(_ sentinel: Sentinel, hasMaster: Bool) -> Reply {
        let usable = "\(sentinel.heardCount) usable Sentinels."
        guard sentinel.isInTouch else {
            return .error("NOQUORUM \(usable) This node cannot reach enough nodes for a read quorum")
        }
        guard hasMaster else { return .error("NOQUORUM \(usable) No node is ready to serve Redis clients") }
        return .raw(ByteBuffer(string: "+OK \(usable) Quorum and failover authorization can be reached\r\n"))
    }

    /// Describes a node. The order matters, because Predis reads the first five fields by position.
    private static func instance(
        _ name: String, _ offer: Offer?, flags: String, _ further: KeyValuePairs<String, String> = [:]
    ) -> Reply {
        let fields: KeyValuePairs<String, String> = [
            "name": name, "ip": offer?.address.host ?? "", "port": "\(offer?.address.port ?? 0)",
            "runid": offer?.node.description ?? "", "flags": flags,
            "down-after-milliseconds": "\(Sentinel.downAfter.wholeMilliseconds)",
        ]
        return .map([fields, further].joined().map { (.text($0.key), .text($0.value)) })
    }
}
