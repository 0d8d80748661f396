import GyreBase
import GyreMessages
import GyreSimulator
import Testing

@Suite("The default TTL of a bucket")
struct DefaultTTLTests {
    private let cluster: RedisCluster

    init() throws {
        self.cluster = try RedisCluster.strict(nodes: 4)
        _ = try self.cluster.ask(.admin(.bucketSet(BucketName.redisDatabases[0], [.timeToLive(100_000)])))
        try self.cluster.wait(.seconds(1))
    }

    @Test(arguments: [
        ["SET k 1", "INCR k", "INCRBYFLOAT k 1", "APPEND k 1", "SET k 2 KEEPTTL", "SETRANGE k 2000000 x"],
        ["HSET k f 1", "HSET k g 1", "HINCRBY k f 1", "RENAME k j | RENAME j k", "COPY k j | RENAME j k"],
        ["RPUSH k a", "LMOVE k k LEFT RIGHT", "RPUSH j b | LMOVE j k LEFT RIGHT"],
        ["PFADD k a", "PFADD k b", "RENAME k j | RENAME j k"], ["XADD k * f v", "XADD k * f v"],
    ])
    func changesLeaveAPermanentKeyPermanent(commands: [String]) throws {
        try converse("\(commands[0])\nTTL k -> :100\nPERSIST k -> :1\nTTL k -> :-1", in: self.cluster)
        for (index, command) in commands.dropFirst().enumerated() {
            try converse("\(command)\nTTL k -> :-1", in: self.cluster, on: self.cluster.connect(index % 4))
        }
    }

    @Test func aValueThatIsCreatedOrReplacedHasItAtOnce() throws {
        try converse(
            """
            MULTI | SET a 1 | TTL a | INCR b | TTL b | EXEC -> +OK +QUEUED +QUEUED +QUEUED +QUEUED *4 +OK :100 :1 :100
            SADD s x | TTL s | SET c 1 KEEPTTL | TTL c | APPEND d x | TTL d -> :1 :100 +OK :100 :1 :100
            RPUSH l x | LMOVE l m LEFT LEFT | TTL m -> :1 $1 x :100
            PERSIST a | GETSET a 2 | TTL a -> :1 $1 1 :100
            SADD t y | PERSIST t | SUNIONSTORE t s | TTL t -> :1 :1 :1 :100
            EVAL 'INCR e;INCR undeclared;TTL undeclared' 2 e f -> *3 :1 :1 :100
            TTL undeclared -> :100
            """, in: self.cluster)
    }
}
