import GyreBase
import GyreSimulator
import TestSize
import Testing

@Suite("Random pipelines")
struct RandomPipelineTests {
    /// Any command may meet a key of any type. `<n>` is a different number each time.
    private static let templates = [
        "SET <a> <n>", "SET <a> <n>", "SET <a> <n> NX", "SET <a> <n> EX 1000", "GET <a>", "GET <a>", "GETDEL <a>",
        "INCR <a>", "APPEND <a> 1", "MSET <a> <n> <b> <n>", "MSETNX <a> <n> <b> <n>", "MGET <a> <b>",
        "DEL <a>", "DEL <a> <b>", "EXISTS <a> <b>", "TYPE <a>", "EXPIRE <a> 1000", "PERSIST <a>",
        "RENAME <a> <b>", "COPY <a> <b> REPLACE",
        "HSET <a> f <n>", "HINCRBY <a> f 1", "HGET <a> f",
        "RPUSH <a> <n>", "LPOP <a>", "LRANGE <a> 0 -1", "LMOVE <a> <b> LEFT RIGHT", "BLPOP <a> 0.01", "SORT <a>",
        "SADD <a> m <n>", "SMOVE <a> <b> m", "SCARD <a>", "SUNIONSTORE <a> <a> <b>", "ZADD <a> <n> m", "ZPOPMIN <a>",
        "EVAL 'GET <a>;SET <b> <n>' 2 <a> <b>", "EVAL 'DEL <a>;RPUSH <b> <n>' 0", "EVAL 'INCR <a>;SLEEP 60' 1 <a>",
        "EVAL_RO 'TYPE <a>;TYPE <b>' 1 <a>",
        "MULTI | INCR <a> | RPUSH <b> <n> | TYPE <a> | EXEC", "MULTI | EXEC", "MULTI | SET <a> <n> | DISCARD",
        "MULTI | SET <a> <n> | ECHO <n> | PUBLISH news <n> | EXEC", "MULTI | SET <a> <n> | GET | EXEC",
        "WATCH <a> | GET <a> | MULTI | SET <b> <n> | EXEC", "WATCH <a> | SET <a> <n> | MULTI | DEL <b> | EXEC",
        "PING", "PUBLISH news <n>", "DBSIZE <a>", "MSET <a> <n> <b>", "SETRANGE <a> 40000000 x",
    ]
    private static let keyCount: UInt64 = 5
    private static let inspection =
        "TYPE <a> | GET <a> | HGET <a> f | LRANGE <a> 0 -1 | SCARD <a> | ZSCORE <a> m | PERSIST <a>"

    /// Draws commands whose keys begin with `@`.
    private static func draw(_ random: inout SeededRandom) -> [String] {
        (0..<40).flatMap { number in
            let template = Self.templates[Int(random.below(UInt64(Self.templates.count)))]
            let first = "@\(random.below(Self.keyCount))"
            let second = "@\(random.below(Self.keyCount))"
            return pipelineCommands(template.replacing("<n>", with: "\(number)"), first, second)
        }
    }

    @Test(arguments: PipelineMode.allCases)
    func giveTheSameRepliesAndDataAsSingleCommands(mode: PipelineMode) throws {
        let cluster = try mode.cluster()
        let inspection = (0..<Self.keyCount).flatMap { pipelineCommands(Self.inspection, "@\($0)", "") }
        for seed in 0..<TestSize.choose(short: 8, long: 300) as Range<UInt64> {
            var random = SeededRandom(seed: seed)
            let commands = Self.draw(&random)
            let connection = cluster.connect(Int(seed) % mode.runningCount)
            let inspector = cluster.connect(Int(seed + 1) % mode.runningCount)
            cluster.splitWork(seed % 4 == 3)

            // Each run has its own keys. Their names have the same length, because some replies contain them.
            func run(_ commands: [String], on connection: SimConnection, keys prefix: String) throws -> String {
                try cluster.ask(connection, commands.map { $0.replacing("@", with: prefix) })
                    .replacing(prefix, with: "@")
            }
            let single = "a\(seed):"
            let expected = try commands.map { try run([$0], on: connection, keys: single) }.joined(separator: " ")

            // With odd seeds, a part of the pipeline arrives while the first commands are running.
            let pipelined = "b\(seed):"
            let early = seed.isMultiple(of: 2) ? 0 : Int(random.below(UInt64(commands.count)))
            connection.send(commands.prefix(early).map { $0.replacing("@", with: pipelined) })
            try cluster.pass(.microseconds(random.within(1...20_000)))
            let replies = try run(Array(commands.dropFirst(early)), on: connection, keys: pipelined)

            #expect(replies == expected, "seed \(seed): \(commands)")
            let data = try run(inspection, on: inspector, keys: pipelined)
            #expect(try data == run(inspection, on: inspector, keys: single), "seed \(seed): \(commands)")
        }
    }
}
