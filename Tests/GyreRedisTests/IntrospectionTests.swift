import GyreRedis
import GyreSimulator
import Testing

@Suite("SLOWLOG, CONFIG SET and subcommands")
struct IntrospectionTests {
    @Test func theSlowLogRecordsCommandsOnceItHasAThreshold() throws {
        let cluster = try RedisCluster()
        let client = cluster.connect()
        try converse("SET k v\nSLOWLOG LEN -> :0\nCONFIG SET slowlog-log-slower-than 0", in: cluster, on: client)
        try cluster.ask(client, ["CLIENT SETNAME shop", "HSET h field value"])
        let entry = try cluster.ask(client, ["SLOWLOG GET 1"])
        #expect(entry.hasSuffix("*4 $4 HSET $1 h $5 field $5 value $11 127.0.0.1:1 $4 shop"), "\(entry)")
        try converse(
            """
            CONFIG SET slowlog-max-len 2 slowlog-log-slower-than 60000000 | SLOWLOG LEN -> +OK :2
            SLOWLOG RESET | INCR n | SLOWLOG LEN -> +OK :1 :0
            CONFIG SET slowlog-log-slower-than -1 | PING | SLOWLOG LEN -> +OK +PONG :0
            """, in: cluster, on: client)
    }

    @Test(arguments: [
        ("ECHO " + String(repeating: "x", count: 200), "x... (72 more bytes)"),
        ("EXISTS" + String(repeating: " k", count: 40), "$1 k $23 ... (10 more arguments)"),
        ("CONFIG SET slowlog-max-len 5", "slowlog-max-len $10 (redacted)"),
    ])
    func slowLogEntriesAreShortenedAndRedacted(command: String, shown: String) throws {
        let cluster = try RedisCluster()
        let client = cluster.connect()
        try cluster.ask(client, ["CONFIG SET slowlog-log-slower-than 0", command])
        let entry = try cluster.ask(client, ["SLOWLOG GET 1"])
        #expect(entry.hasSuffix("\(shown) $11 127.0.0.1:1 $0 "), "\(entry)")
    }

    @Test(arguments: ["slowlog-max-len 1025", "maxmemory 1", "SLOWLOG-LOG-SLOWER-THAN 0", "notify-keyspace-events ?"])
    func configSetChangesNothingIfOneParameterIsRefused(refused: String) throws {
        let cluster = try RedisCluster()
        let client = cluster.connect()
        let reply = try cluster.ask(client, ["CONFIG SET slowlog-log-slower-than 0 \(refused)"])
        #expect(reply.hasPrefix("-ERR CONFIG SET failed (possibly related to argument"), "\(reply)")
        #expect(try cluster.ask(client, ["PING", "SLOWLOG LEN"]) == "+PONG :0")
    }

    @Test(arguments: [
        "ACL", "CLIENT", "COMMAND", "CONFIG", "FUNCTION", "MEMORY", "OBJECT", "SCRIPT", "XGROUP", "XINFO",
    ])
    func helpListsTheSubcommands(command: String) throws {
        let cluster = try RedisCluster()
        let reply = try cluster.ask(cluster.connect(), ["\(command) help"])
        #expect(reply.contains(" +\(command) <subcommand> ") && reply.hasSuffix(" +HELP"), "\(reply)")
    }

    /// The simulator has no `ACL` handler, and cluster mode is off.
    @Test func everyListedSubcommandHasAHandler() throws {
        let cluster = try RedisCluster()
        let names = try cluster.ask(cluster.connect(), ["COMMAND LIST"]).split(separator: " ").map(String.init)
        #expect(Set(CommandTable.subcommands).isSubset(of: names))
        for name in names where name.contains("|") && !name.hasPrefix("acl|") && !name.hasPrefix("cluster|") {
            let words = name.split(separator: "|").joined(separator: " ")
            let replies = try (0...3).map { count in
                try cluster.ask(cluster.connect(), [words + String(repeating: " 1", count: count)])
            }
            #expect(replies.contains { !$0.contains("wrong number of arguments") }, "\(name)")
        }
    }

    @Test func subcommandsAreListedAndKeysHaveFlags() throws {
        try converse(
            """
            COMMAND LIST FILTERBY PATTERN slowlog* -> *5 $7 slowlog $11 slowlog|get $11 slowlog|len $13 slowlog|reset $12 slowlog|help
            COMMAND GETKEYSANDFLAGS GET k -> *1 *2 $1 k *2 +RO +access
            COMMAND GETKEYSANDFLAGS LPOP k -> *1 *2 $1 k *2 +RW +update
            """)
    }
}
