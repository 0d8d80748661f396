import GyreMessages
import GyreRedis
import GyreSimulator
import NIOCore
import TestSize
import Testing

/// `Tests/integration/redis/test_same_replies.py` compares arities, flags and keys with those of a real Redis.
@Suite("The command table")
struct CommandTableTests {
    private static func needs(_ text: String) throws -> [AccessNeed] {
        let arguments = Arguments(text.split(separator: " ").map { ByteBuffer(substring: $0) })
        return try #require(CommandTable.find(Keyword(arguments[0]))).needs(
            arguments, database: ByteBuffer(string: "redis"))
    }

    private static func on(_ permissions: Permissions, _ bucket: String = "redis") -> AccessNeed {
        .bucket(permissions, ByteBuffer(string: bucket))
    }

    @Test func everyCommandNeedsSomethingButThoseThatSayWhoAsks() throws {
        for command in CommandTable.all {
            let needs = try Self.needs("\(command.name) 1 1 1 1")
            #expect(
                (needs == [.nothing]) == ["auth", "hello", "quit", "reset"].contains(command.name), "\(command.name)")
            let isOfNoBucket = [[.login], [.nothing], [.everywhere(.admin)]].contains(needs)
            #expect(isOfNoBucket == (command.permissions == nil), "\(command.name)")
        }
        let blind =
            "set setex psetex setnx mset msetnx del unlink expire pexpire expireat pexpireat persist setrange gyre.put"
            + " gyre.del"
        #expect(
            Set(CommandTable.all.filter { $0.permissions == .write }.map(\.name))
                == Set(blind.split(separator: " ").map(String.init)))
    }

    @Test(arguments: [
        ("GET k", [on(.read)]), ("SET k v", [on(.write)]), ("SET k v EX 1 get", [on([.read, .write])]),
        ("LPOP k", [on([.read, .write])]),
        ("EVAL x 0", [on([.read, .write])]), ("EVAL_RO x 0", [on(.read)]), ("WATCH k", [on(.read)]),
        ("KEYS *", [on(.list)]),
        ("FLUSHDB", [on([.write, .list])]), ("COPY a b DB 2", [on([.read, .write]), on(.write, "redis:2")]),
        ("GYRE.GET users k", [on(.read, "users")]), ("GYRE.PUT users k v", [on(.write, "users")]),
        ("GYRE.DEL users k context", [on(.write, "users")]),
        ("ZUNION 1 k", [on(.read)]), ("MOVE k 2", [on([.read, .write]), on(.write, "redis:2")]),
    ])
    func permissionsFollowFromTheRow(command: String, needs: [AccessNeed]) throws {
        #expect(try Self.needs(command) == needs)
    }

    @Test func flushallNeedsEveryDatabase() throws { #expect(try Self.needs("FLUSHALL").count == 16) }

    @Test func commandTellsWhatTheRowSays() throws {
        let search = "$12 begin_search *4 $4 type $5 index $4 spec *2 $5 index :1"
        let find = "$9 find_keys *4 $4 type $5 range $4 spec *6 $7 lastkey :0 $7 keystep :1 $5 limit :0"
        try converse(
            """
            COMMAND INFO get nope -> *2 *10 $3 get :2 *2 +readonly +fast :1 :1 :1 *3 +@read +@string +@fast *0 *1 *6 $5 flags *2 +RO +access \(search) \(find) *0 $-1
            COMMAND GETKEYS MSET a 1 b 2 | COMMAND GETKEYS zunionstore d 2 a b WEIGHTS 1 2 -> *2 $1 a $1 b *3 $1 d $1 a $1 b
            COMMAND GETKEYS BLPOP a b 0 | COMMAND GETKEYS EVAL x 1 k v | COMMAND GETKEYS EVAL x 0 -> *2 $1 a $1 b *1 $1 k *0
            COMMAND GETKEYS LMPOP 5 a LEFT -> -ERR Invalid arguments specified for command
            COMMAND GETKEYS PING x | COMMAND GETKEYS nope x -> -ERR The command has no key arguments -ERR Invalid command specified
            """)
    }

    /// A handler may take for granted that its row's arity and keys were checked, and nothing else.
    @Test(
        arguments: TestSize.choose(
            short: ["k", "-1", "9223372036854775807"], long: ["k", "1", "0", "-1", "9223372036854775807"]))
    func noArgumentsMakeAHandlerTrap(argument: String) throws {
        let cluster = try RedisCluster()
        let client = cluster.connect()
        let skipped = ["quit", "multi", "subscribe", "psubscribe", "flushall", "flushdb"]
        for command in CommandTable.all where !skipped.contains(command.name) {
            // In a transaction nothing blocks.
            let lines = (0...6).map { command.name + String(repeating: " \(argument)", count: $0) }
            try cluster.ask(client, lines.flatMap { ["MULTI", $0, "EXEC"] } + ["RESET"])
            #expect(client.isAnswered, "\(command.name)")
        }
    }
}
