import GyreBase
import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

@Suite("The commands of client-side caching")
struct TrackingCommandTests {
    private let cluster: RedisCluster

    init() throws { self.cluster = try RedisCluster() }

    private func converse(_ text: String, on connection: SimConnection, at place: SourceLocation = #_sourceLocation)
        throws
    {
        try GyreRedisTests.converse(text, in: self.cluster, on: connection, at: place)
    }

    @Test func optionsAreChecked() throws {
        try self.converse(
            """
            CLIENT TRACKINGINFO -> *6 $5 flags *1 $3 off $8 redirect :-1 $8 prefixes *0
            CLIENT GETREDIR -> :-1
            CLIENT TRACKING MAYBE -> -ERR syntax error
            CLIENT TRACKING ON PREFIX -> -ERR syntax error
            CLIENT TRACKING ON PREFIX a -> -ERR PREFIX option requires BCAST mode to be enabled
            CLIENT TRACKING ON BCAST OPTIN -> -ERR OPTIN and OPTOUT are not compatible with BCAST
            CLIENT TRACKING ON OPTIN OPTOUT -> -ERR You can't specify both OPTIN mode and OPTOUT mode
            CLIENT TRACKING ON REDIRECT 99 -> -ERR The client ID you want redirect to does not exist
            CLIENT TRACKING ON BCAST PREFIX ab PREFIX a -> -ERR Prefix 'ab' overlaps with another provided prefix 'a'. Prefixes for a single client must not overlap.
            CLIENT TRACKING ON OPTIN NOLOOP -> +OK
            CLIENT GETREDIR -> :0
            CLIENT CACHING NO -> -ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.
            CLIENT CACHING YES -> +OK
            CLIENT TRACKINGINFO -> *6 $5 flags *4 $2 on $5 optin $11 caching-yes $6 noloop $8 redirect :0 $8 prefixes *0
            MULTI | CLIENT CACHING YES | DISCARD -> +OK -ERR CLIENT CACHING inside MULTI is not allowed +OK
            RESET | CLIENT GETREDIR -> +RESET :-1
            CLIENT TRACKING ON BCAST PREFIX b PREFIX a -> +OK
            CLIENT TRACKINGINFO -> *6 $5 flags *2 $2 on $5 bcast $8 redirect :0 $8 prefixes *2 $1 a $1 b
            """, on: self.cluster.connect())
        let prefixes = (0...256).map { "PREFIX \($0):" }.joined(separator: " ")
        let reply = try self.cluster.ask(self.cluster.connect(), ["CLIENT TRACKING ON BCAST \(prefixes)"])
        #expect(reply == "-ERR a connection can track at most 256 prefixes")
    }

    @Test(arguments: [
        "GET k", "MGET k other", "EXISTS k", "STRLEN k", "MULTI | GET k | GET other | EXEC", "EVAL \"GET k\" 0",
        "EVAL \"GET KEYS[1]\" 2 k other", "SET other 1 | GET k",
    ])
    func everyKindOfReadIsTracked(read: String) throws {
        let client = try self.cluster.track()
        try self.converse(read, on: client)
        try self.cluster.write("SET unread 1")
        try self.cluster.write("SET k 1")
        try self.cluster.write("SET k 2")
        #expect(client.take() == invalidation("k"))
    }

    @Test(arguments: [
        ["XADD k * f v", "XREAD BLOCK 0 STREAMS k 0", "XADD k * f w"],
        ["RPUSH l 1 | SET k1 a", "SORT_RO l GET k*", "SET k1 b"],
        ["SETRANGE k 2000000 a", "STRLEN k", "APPEND k b"],
        ["ZADD k 1 a", "ZSCORE k a", "ZINCRBY k 1 a"],
    ])
    func otherTypesAreTracked(commands: [String]) throws {
        try self.converse(commands[0], on: self.cluster.connect())
        let client = try self.cluster.track()
        try self.converse(commands[1], on: client)
        #expect(try self.cluster.messages(on: client) == "")
        try self.cluster.write(commands[2])
        #expect(client.take() == invalidation(String(commands[2].split(separator: " ")[1])))
    }

    @Test func aFullQueueBecomesOneInvalidationOfEverything() throws {
        let client = try self.cluster.track("BCAST")
        try self.cluster.send(client, "EVAL \"SLEEP 10000\" 0")
        let padding = String(repeating: "x", count: 4_000)
        for batch in 0..<103 {
            let pairs = (0..<10).map { "\(batch):\($0)\(padding) v" }
            try self.cluster.run("MSET " + pairs.joined(separator: " "), at: 0)
        }
        try self.cluster.pass(.seconds(10))
        let messages = client.takeReplies().dropFirst()
        #expect(messages.first == .push([.text("invalidate"), .null]))
        #expect(messages.count == 2)
    }

    @Test func databasesAreTrackedSeparately() throws {
        let client = try self.cluster.track()
        try self.converse("SELECT 3 | GET k", on: client)
        try self.cluster.write("SET k 1")
        #expect(client.take() == "")
        try self.cluster.ask(self.cluster.connect(), ["SELECT 3", "SET k 1"])
        #expect(try self.cluster.messages(on: client) == invalidation("k"))
    }

    @Test func cachingAppliesToOneCommandOrTransaction() throws {
        let optIn = try self.cluster.track("OPTIN")
        let optOut = try self.cluster.track("OPTOUT")
        try self.converse("GET a | CLIENT CACHING YES | GET b | GET c", on: optIn)
        try self.converse("CLIENT CACHING YES | MULTI | GET d | GET e | EXEC | GET f", on: optIn)
        try self.converse("GET a | CLIENT CACHING NO | GET b | GET c", on: optOut)
        for key in ["a", "b", "c", "d", "e", "f"] { try self.cluster.write("SET \(key) 1") }
        #expect(optIn.take() == [invalidation("b"), invalidation("d"), invalidation("e")].joined(separator: " "))
        #expect(optOut.take() == "\(invalidation("a")) \(invalidation("c"))")
    }

    @Test func anInvalidationFollowsTheReplyOfTheOwnWrite() throws {
        try self.converse(
            """
            GET a -> _
            INCR a -> :1 \(invalidation("a"))
            GET a -> $1 1
            MULTI | INCR a | ECHO x | CLIENT GETREDIR | EXEC -> +OK +QUEUED +QUEUED +QUEUED *3 :2 $1 x :0 \(invalidation("a"))
            MULTI | INCR b | GET b | EXEC -> +OK +QUEUED +QUEUED *2 :1 $1 1 \(invalidation("b"))
            FLUSHDB -> +OK \(invalidationOfAll)
            """, on: try self.cluster.track())
    }

    @Test func aBlockedClientGetsInvalidations() throws {
        let client = try self.cluster.track()
        try self.converse("GET k", on: client)
        try self.cluster.send(client, "BLPOP jobs 0")
        try self.cluster.write("SET k 1")
        #expect(try self.cluster.messages(on: client) == invalidation("k"))
        try self.cluster.write("RPUSH jobs j")
        #expect(client.take() == popped("j", from: "jobs"))
    }

    @Test func redirectionReachesSubscribersAndReportsItsEnd() throws {
        let target = self.cluster.connect()
        let id = try self.cluster.ask(target, ["CLIENT ID"]).dropFirst()
        try self.converse("SUBSCRIBE __redis__:invalidate", on: target)
        let client = try self.cluster.track("REDIRECT \(id)")
        try self.converse("MGET a b c", on: client)
        try self.cluster.write("SET a 1")
        #expect(target.take() == "*3 $7 message $20 __redis__:invalidate *1 $1 a")
        target.client.user = User(try UserName("eve"))
        try self.cluster.write("SET b 1")
        #expect(target.take() == "")
        #expect(client.take() == ">2 $21 tracking-redir-broken :\(id)")
        try self.converse("GET b", on: client)
        target.close()
        try self.cluster.write("SET b 2")
        #expect(client.take() == ">2 $21 tracking-redir-broken :\(id)")
        #expect(client.client.trackingFlags == "tR")
    }

    @Test(arguments: ["NOLOOP", "BCAST NOLOOP"])
    func noLoopSkipsOnlyOwnWrites(options: String) throws {
        let client = try self.cluster.track(options)
        for write in ["SET k 1", "INCR k", "MSET k 5 j 5", "MULTI | SET k 1 | SET k 2 | EXEC", "EVAL \"DEL k\" 1 k"] {
            try self.converse("GET k", on: client)
            #expect(try !self.cluster.ask(client, write.split(separator: " | ").map(String.init)).contains(">"))
            #expect(try self.cluster.messages(on: client, after: 200) == "", "\(write)")
        }
        // Neither a repeated write nor one without an effect may hide the next write of another client.
        for write in ["MULTI | SET k 1 | SET k 2 | EXEC | GET k", "GET k | SETNX k 3"] {
            try self.converse(write, on: client)
            try self.cluster.write("SET k other")
            #expect(client.take() == invalidation("k"), "\(write)")
        }
    }

    @Test(arguments: ["SET k 2", "PEXPIRE k 90000", "DEL k"])
    func noLoopTracksAKeyThatIsReadAfterTheOwnWrite(write: String) throws {
        let client = try self.cluster.track("NOLOOP")
        try self.converse("SET k 1 | GET k", on: client)
        #expect(try !self.cluster.ask(client, ["MULTI", write, "GET k", "EXEC"]).contains(">"))
        #expect(try self.cluster.messages(on: client, after: 200) == "")
        try self.cluster.write("SET k other")
        #expect(client.take() == invalidation("k"))
    }

    @Test func broadcastsAreGroupedByPrefixAndFilteredByRights() throws {
        var rights = UserRights(isEnabled: true)
        let words = ["~a*", "~b*", "+@all"].map { ByteBuffer(string: $0) }
        for change in try RedisRules(words, for: rights).changes([]) { _ = try rights.apply(change) }
        let allowance = Allowance(.user(try UserName("ada")), rights)
        let limited = try self.cluster.track("BCAST")
        limited.client.user = User { allowance }
        let client = try self.cluster.track("BCAST PREFIX a PREFIX secret")
        try self.cluster.write("SET b1 1")
        try self.cluster.write("SET secret 1")
        #expect(client.take() == invalidation("secret"))
        #expect(limited.take() == invalidation("b1"))
        try self.cluster.write("MSET a1 1 a2 1")
        #expect([invalidation("a1", "a2"), invalidation("a2", "a1")].contains(client.take()))
    }

    @Test func theKeysOfAClientAreRemovedInSteps() throws {
        let client = try self.cluster.track()
        for batch in 0..<110 {
            try self.converse("MGET " + (0..<10).map { "\(batch):\($0)" }.joined(separator: " "), on: client)
        }
        client.close()
        #expect(self.cluster.memory(of: 0) > 0)
        try self.cluster.pass(.milliseconds(50))
        #expect(self.cluster.memory(of: 0) == 0)
    }

    @Test func theOldestKeysAreEvictedAtTheLimit() throws {
        let client = try self.cluster.track()
        try self.converse(
            """
            GET a -> _
            GET b -> _
            GET c -> _
            CONFIG SET tracking-table-max-keys 2 -> \(invalidation("a")) +OK
            GET d -> _ \(invalidation("b"))
            """, on: client)
        let before = self.cluster.memory(of: 0)
        client.close()
        #expect(before > 0)
        #expect(self.cluster.memory(of: 0) == 0)
    }
}
