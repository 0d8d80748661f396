import GyreBase
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

@Suite("The statistics of commands")
struct CommandStatisticsTests {
    /// The calls, rejections and failures of each command, such as `get 2 0 1`.
    private static func counts(after commands: [String]) throws -> (commands: Set<String>, errors: [String]) {
        let cluster = try RedisCluster(nodes: 3)
        let connection = cluster.connect()
        try cluster.ask(connection, commands)
        let statistics = connection.client.statistics
        let counts = statistics.commandLines.map { line in
            let fields = line.dropFirst("cmdstat_".count).split { ":,=".contains($0) }
            return [0, 2, 8, 10].map { String(fields[$0]) }.joined(separator: " ")
        }
        return (Set(counts), statistics.errorLines)
    }

    @Test func callsRejectionsAndFailuresAreDistinguished() throws {
        let counts = try Self.counts(after: [
            "SET k v", "GET k", "GET", "LPUSH k a", "NOPE", "SELECT 99", "PING", "CLIENT ID", "CLIENT NOPE", "MGET a b",
        ])
        #expect(
            counts.commands == [
                "set 1 0 0", "get 1 1 0", "lpush 1 0 1", "select 1 0 1", "ping 1 0 0", "client|id 1 0 0",
                "client 1 0 1", "mget 1 0 0",
            ])
        #expect(counts.errors == ["errorstat_ERR:count=4", "errorstat_WRONGTYPE:count=1"])
    }

    /// The last command runs within the transaction, or after its commit.
    @Test(arguments: ["ping", "unwatch", "dbsize"])
    func queuedCommandsCountOnceWhenTheyRun(last: String) throws {
        let counts = try Self.counts(after: [
            "MULTI", "GET k", "DISCARD", "MULTI", "INCR k", "LPUSH k a", last, "EXEC",
        ])
        #expect(
            counts.commands == [
                "multi 2 0 0", "discard 1 0 0", "incr 1 0 0", "lpush 1 0 1", "\(last) 1 0 0", "exec 1 0 0",
            ])
        #expect(counts.errors == ["errorstat_WRONGTYPE:count=1"])
    }

    @Test func commandsThatShareACommitCountOnce() throws {
        let script = #"EVAL "INCR KEYS[1];INCR KEYS[1];LPOP KEYS[1];GET" 1 c"#
        let counts = try Self.counts(after: ["SADD a 1", "SADD b 1", script, "MULTI", script, "SADD a 2", "EXEC"])
        #expect(
            counts.commands == [
                "sadd 3 0 0", "eval 2 0 0", "incr 4 0 0", "lpop 2 0 2", "get 0 2 0", "multi 1 0 0", "exec 1 0 0",
            ])
        #expect(counts.errors.isEmpty)
    }

    @Test func waitingForAnElementIsNotLatency() throws {
        let cluster = try RedisCluster()
        let connection = cluster.connect()
        try cluster.ask(connection, ["BLPOP q 0.5"])
        #expect(
            connection.client.statistics.latencyLines == [
                "latency_percentiles_usec_blpop:p50=0.000,p99=0.000,p99.9=0.000"
            ])
    }

    @Test func reportsHaveTheFormatsOfRedis() throws {
        let cluster = try RedisCluster()
        let connection = cluster.connect()
        let statistics = connection.client.statistics
        let get = try #require(CommandTable.find("GET"))
        for microseconds in [3, 3, 10] as [Int64] {
            statistics.count(get.row, .null, took: .microseconds(microseconds))
        }
        #expect(
            statistics.commandLines == [
                "cmdstat_get:calls=3,usec=16,usec_per_call=5.33,rejected_calls=0,failed_calls=0"
            ])
        #expect(statistics.latencyLines == ["latency_percentiles_usec_get:p50=3.000,p99=10.000,p99.9=10.000"])
        try converse(
            "LATENCY HISTOGRAM GET set nope -> *2 $3 get *4 $5 calls :3 $14 histogram_usec *4 :4 :2 :16 :3",
            in: cluster, on: connection)
        statistics.reset()
        #expect(statistics.commandLines.isEmpty)
    }

    @Test func errorCodesAreLimited() throws {
        let cluster = try RedisCluster()
        let statistics = cluster.connect().client.statistics
        let eval = try #require(CommandTable.find("EVAL"))
        statistics.count(eval.row, .error("a:b=c is unsuitable"), took: .zero)
        for number in 0..<200 {
            statistics.count(eval.row, .raw(ByteBuffer(string: "-OWN\(number) text\r\n")), took: .zero)
        }
        statistics.count(eval.row, .error("UNAVAILABLE is still counted"), took: .zero)
        #expect(statistics.errorLines.count == 129)
        #expect(statistics.errorLines.last == "errorstat_UNAVAILABLE:count=1")
        #expect(statistics.errorLines.first == "errorstat_ERR:count=1")
        #expect(statistics.errorCount == 202)
    }
}
