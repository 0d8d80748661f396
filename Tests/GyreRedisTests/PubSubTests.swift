import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Messages between clients")
struct PubSubTests {
    @Test func subscribersAreCountedOnAllNodes() throws {
        let cluster = try RedisCluster(nodes: 3)
        let clients = (0..<3).map(cluster.connect)
        try cluster.send(clients[0], "SUBSCRIBE news other")
        try cluster.send(clients[1], "SUBSCRIBE news", "PSUBSCRIBE n*")
        let counts = "PUBLISH news x | PUBSUB NUMSUB news | PUBSUB CHANNELS | PUBSUB NUMPAT"
        try converse(
            """
            \(counts) -> :3 *2 $4 news :2 *2 $4 news $5 other :1
            EVAL "PUBLISH news x" 0 news -> *1 :3
            WATCH k | MULTI | PUBLISH news x | EXEC -> +OK +OK +QUEUED *1 :3
            """, in: cluster, on: clients[2])
        clients[0].close()
        try converse("wait 50\n\(counts) -> :2 *2 $4 news :1 *1 $4 news :1", in: cluster, on: clients[2])
        try cluster.kill(1)
        try converse("wait 5000\n\(counts) -> :0 *2 $4 news :0 *0 :0", in: cluster, on: clients[2])
        #expect(cluster.memory(of: 2) == 0)
    }

    @Test func aNodeThatStartsLearnsCountsAndTheSetting() throws {
        let cluster = try RedisCluster(nodes: 3)
        try cluster.kill(2)
        let (many, listener) = (cluster.connect(0), cluster.connect(1))
        for part in 0..<3 {
            try cluster.send(many, "SUBSCRIBE " + (0..<2_000).map { "channel\(part).\($0)" }.joined(separator: " "))
        }
        try cluster.send(listener, "CONFIG SET notify-keyspace-events E$", "SUBSCRIBE __keyevent@0__:set")
        try cluster.start(2)
        try cluster.wait(.seconds(12))
        #expect(try cluster.ask(cluster.connect(2), ["PUBSUB CHANNELS channel*"]).hasPrefix("*6000 "))
        _ = listener.take()
        try cluster.send(cluster.connect(2), "SET k v")
        #expect(listener.take() == "*3 $7 message $18 __keyevent@0__:set $1 k")
    }

    /// A node without subscribers sends no digest, so its peers drop the counts after some silence.
    @Test func theLastSubscriberIsForgottenAlthoughItsUpdateIsLost() throws {
        let cluster = try RedisCluster(nodes: 3)
        let subscriber = cluster.connect(1)
        try cluster.ask(subscriber, ["SUBSCRIBE news"])
        try cluster.losingMessages(from: 1, to: 0) { subscriber.close() }
        try converse("wait 100\nPUBLISH news x -> :1\nwait 4000\nPUBLISH news x -> :0", in: cluster)
    }

    @Test func noClientSpeaksForANode() throws {
        let cluster = try RedisCluster(nodes: 3)
        let subscriber = cluster.connect(1)
        try cluster.ask(subscriber, [#"SUBSCRIBE "\x00scripts""#])
        _ = cluster.takeRedisMessages()
        // The previous release has reserved this channel for flushing the scripts of other nodes.
        try converse(#"PUBLISH "\x00scripts" x -> :1"# + "\nwait 100", in: cluster)
        #expect(subscriber.take().hasSuffix("$1 x"))
        #expect(!cluster.takeRedisMessages().contains { $0.message == .scriptsFlushed })
    }

    @Test(arguments: [
        ("MULTI | PUBLISH c m | PING | EXEC", "+OK +QUEUED +QUEUED *2 :1 +PONG"),
        ("MULTI | SET a 1 | PUBLISH c m | SET b 1 | EXEC", "+OK +QUEUED +QUEUED +QUEUED *3 +OK :1 +OK"),
        ("MULTI | PUBLISH c m | INCR a | EXEC", "+OK +QUEUED +QUEUED *2 :1 :1"),
        ("WATCH a | MULTI | PUBLISH c m | SELECT 1 | INCR a | EXEC", "+OK +OK +QUEUED +QUEUED +QUEUED *3 :1 +OK :1"),
    ])
    func aMessageStandsBehindTheReplyOfItsTransaction(commands: String, replies: String) throws {
        try converse("HELLO 3 | SUBSCRIBE c\n\(commands) -> \(replies) >3 $7 message $1 c $1 m")
    }

    @Test func aBlockedSubscriberGetsItsMessages() throws {
        let cluster = try RedisCluster()
        let client = cluster.connect()
        try cluster.send(client, "HELLO 3", "SUBSCRIBE c", "MULTI", "INCR a", "EXEC", "BLPOP l 0")
        _ = client.take()
        try cluster.send(cluster.connect(), "PUBLISH c m")
        #expect(client.take() == ">3 $7 message $1 c $1 m")
    }
}

/// `Tests/integration/redis/test_same_replies.py` compares the events of every command with those of a real Redis.
@Suite("Keyspace notifications")
struct NotificationTests {
    /// The channels and messages that a subscriber of another node gets; sorted, since several nodes send them.
    private static func heard(_ setting: String?, _ body: (RedisCluster) throws -> Void) throws -> String {
        let cluster = try RedisCluster(nodes: 4)
        let listener = cluster.connect(3)
        try cluster.send(
            listener, setting.map { "CONFIG SET notify-keyspace-events \"\($0)\"" } ?? "PING", "PSUBSCRIBE __key*")
        _ = listener.take()
        try body(cluster)
        try cluster.wait(.seconds(2))
        let words = listener.take().split(separator: " ")
        return stride(from: 0, to: words.count, by: 9).map {
            "\(words[$0 + 6].replacing(/__key|@0__/, with: ""))=\(words[$0 + 8])"
        }
        .sorted().joined(separator: " ")
    }

    @Test(arguments: [
        (nil, "event:del=l event:expired=k space:k=expired space:l=del"),
        ("", "event:del=l event:expired=k space:k=expired space:l=del"),
        ("El", "event:del=l event:expired=k event:lpop=l event:rpush=l space:k=expired space:l=del"),
        ("K$g", "event:del=l event:expired=k space:k=expire space:k=expired space:k=set space:l=del"),
    ])
    func theClassesThatWereSetAreSentAndTwoEventsAlways(setting: String?, events: String) throws {
        #expect(try Self.heard(setting) { try converse("RPUSH l e\nLPOP l\nSET k v PX 300", in: $0) } == events)
    }

    @Test(arguments: [0, 1, 2, 3])
    func aDeleteOverAnotherProtocolIsReportedOnce(node: Int) throws {
        let heard = try Self.heard(nil) { cluster in
            try converse("SET k v", in: cluster)
            _ = try cluster.ask(
                .delete(DeleteRequest(id: RequestID(client: 7, sequence: 1), name: name("k"), seen: .overwrite)),
                at: node)
        }
        #expect(heard == "event:del=k space:k=del")
    }

    @Test func aNodeThatHasJustStartedSendsThemToo() throws {
        let heard = try Self.heard("E$") { cluster in
            try cluster.kill(0)
            try cluster.start(0)
            try cluster.wait(.milliseconds(500))
            try converse("SET k v -> +OK", in: cluster)
        }
        #expect(heard == "event:set=k")
    }

    @Test func noneIsSentWhileNobodyHasSubscribed() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("CONFIG SET notify-keyspace-events KEA -> +OK\nSET k v | HSET h f v | DEL k h", in: cluster)
        #expect(cluster.takeRedisMessages().allSatisfy { if case .subscribers = $0.message { true } else { false } })
    }

    @Test func classesThatAreNeverSentAreRefused() throws {
        let refusal = "-ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') -"
        try converse(
            """
            CONFIG SET notify-keyspace-events KEm -> \(refusal) Gyre does not support the event classes m and n.
            CONFIG SET notify-keyspace-events Q -> \(refusal) Invalid event class character. Use 'Ag$lshzxeKEtmdn'.
            """)
    }
}
