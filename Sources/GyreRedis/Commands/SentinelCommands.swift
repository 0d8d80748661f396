import GyreBase
import GyreData
import NIOCore

/// What clients ask a Sentinel, and the master that it names (docs/using/failover.md).
enum SentinelCommands {
    static let commands: [Command] = [
        .client("sentinel", arity: -2, [.noScript, .anytime, .noMulti, .container], run: Self.sentinel),
        .client("role", arity: 1, [.noScript, .anytime, .fast]) { _, _ in
            .array([.text("master"), .integer(0), .array([])])
        },
    ]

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
        case ("MASTERS", 2): return .array(sentinel.names.map(master))
        case ("MASTER", 3): return name.map(master) ?? unknown
        case ("SENTINELS", 3):
            return name == nil ? unknown : .array(others.map { Self.instance("\($0.node)", $0, flags: "sentinel") })
        // Libraries refuse a replica whose `ROLE` is `master`, and most read from the master where there is none.
        case ("REPLICAS", 3), ("SLAVES", 3): return name == nil ? unknown : .array([])
        case (_, 3) where arguments.shown(1, 32).lowercased() == "get-master-addr-by-name":
            guard name != nil else { return .nullArray }
            if let address = chosen?.address { return .array([.text(address.host), .text("\(address.port)")]) }
            // Only this sends every library on to the next Sentinel: Predis gives up at a null, and redis-rb at an error.
            client.connection?.endAfterReplies()
            return nil
        default: throw ReplyError.subcommand(arguments)
        }
    }

    /// Predis finds the first five fields by their places.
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
