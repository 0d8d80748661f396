import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("GYRE.GET, GYRE.PUT and GYRE.DEL honor their options or refuse them")
struct SiblingCommandTests {
    private let cluster: RedisCluster

    init() throws { self.cluster = try RedisCluster(nodes: 3) }

    private func ask(_ command: String, at node: Int = 0) throws -> String {
        try self.cluster.ask(self.cluster.connect(node), [command])
    }

    /// The words of a reply, without the lengths of its arrays and strings.
    private func words(_ command: String, at node: Int = 0) throws -> [String] {
        let all = try self.ask(command, at: node).split(separator: " ").map { String($0) }
        return all.filter { !$0.hasPrefix("*") && !$0.hasPrefix("$") }
    }

    private func context(_ key: String) throws -> String { try self.words("GYRE.GET \(key)")[0] }

    /// The remaining TTL of the only sibling.
    private func ttl(_ key: String, at node: Int = 0) throws -> Int {
        let last = try self.words("GYRE.GET \(key) WITHPTTL", at: node).last ?? ""
        return Int(last.dropFirst()) ?? .min
    }

    @Test func aDeleteRemovesOnlyWhatItsContextCovers() throws {
        _ = try self.ask("GYRE.PUT b k seen")
        let first = try self.context("b k")
        _ = try self.ask("GYRE.PUT b k unseen", at: 1)
        #expect(try self.ask("GYRE.DEL b k \(first) W all", at: 2).hasPrefix("$"))
        let left = try self.words("GYRE.GET b k")
        #expect(left.contains("unseen"))
        #expect(!left.contains("seen"))
        _ = try self.ask("GYRE.DEL b k \(left[0])")
        #expect(try self.ask("GYRE.GET b k").hasSuffix(" *0"))
    }

    @Test func aPutWithoutAContextOverwritesUnderLastWriteWins() throws {
        for value in ["first", "second"] { _ = try self.ask("GYRE.PUT redis k \(value) W all") }
        #expect(try self.cluster.records(of: name("k")).map(\.versions.count) == [1, 1, 1])
        #expect(try self.ask("GET k") == "$6 second")
    }

    @Test func optionsFollowTheContext() throws {
        _ = try self.ask("GYRE.PUT b k old")
        let context = try self.context("b k")
        _ = try self.ask("GYRE.PUT b k new \(context) contenttype text/plain w ALL pw 2")
        let words = try self.words("GYRE.GET b k r 1")
        #expect(words.count == 4)
        #expect(Array(words.dropFirst().prefix(2)) == ["new", "text/plain"])
        #expect(try self.ttl("b k") == -1)
    }

    @Test(arguments: [("30", 30_000), ("1500ms", 1_500), ("1h30m", 5_400_000), ("2.5", 2_500)])
    func aValueExpiresAfterItsTTL(text: String, milliseconds: Int) throws {
        _ = try self.ask("GYRE.PUT b k v TTL \(text)")
        let left = try self.ttl("b k", at: 1)
        #expect((milliseconds - 500...milliseconds + 100).contains(left))
        self.cluster.moveClocks(by: .milliseconds(Int64(milliseconds + 1_000)))
        try self.cluster.wait(.seconds(5))
        #expect(try self.ask("GYRE.GET b k").hasSuffix(" *0"))
    }

    @Test func aWrongClockDoesNotChangeTheTTL() throws {
        self.cluster.moveClock(of: 0, by: .seconds(3_600))
        try self.cluster.wait(.seconds(20))
        _ = try self.ask("GYRE.PUT b k v TTL 100")
        for node in 0..<3 {
            let left = try self.ttl("b k", at: node)
            #expect((98_000...101_000).contains(left))
        }
    }

    @Test func quorumsDecideWhetherALoneNodeServes() throws {
        let context = try self.context("b k")
        try self.cluster.kill(1)
        try self.cluster.kill(2)
        try self.cluster.wait(.seconds(20))
        for command in ["GYRE.GET b k", "GYRE.PUT b k v", "GYRE.DEL b k \(context)"] {
            let isRead = command.hasPrefix("GYRE.GET")
            #expect(try self.ask(command).hasPrefix("-UNAVAILABLE"))
            #expect(try !self.ask(command + (isRead ? " R 1" : " W 1")).hasPrefix("-"))
            #expect(try self.ask(command + (isRead ? " R 1 PR 2" : " W 1 PW 2")).hasPrefix("-UNAVAILABLE"))
        }
    }

    @Test func aStrictBucketRefusesAQuorumBelowAMajority() throws {
        let context = try self.context("redis k")
        for command in ["GYRE.GET redis k R one", "GYRE.PUT redis k v W 1", "GYRE.DEL redis k \(context) W 1"] {
            #expect(try self.ask(command).hasPrefix("-ERR the bucket is strict, so "))
        }
        try converse("EXISTS k -> :0\nGYRE.PUT redis k v W 2 TTL 100\nTTL k -> :100\nGET k -> $1 v", in: self.cluster)
    }

    @Test func soDoesABucketThatIsAboutToBecomeStrict() throws {
        let cluster = try RedisCluster(nodes: 4)
        let bucket = try BucketName(ByteBuffer(string: "redis"))
        try cluster.lose([3])
        _ = try cluster.ask(.admin(.bucketSet(bucket, [.sloppy(false)])))
        guard case .buckets(let report) = try cluster.ask(.admin(.bucketShow(bucket))) else {
            Issue.record("the bucket is not shown")
            return
        }
        try #require(report.strictness(of: bucket)?.guarantee.isWaiting == true)
        #expect(try cluster.ask(cluster.connect(), ["GYRE.PUT redis k v W 1"]).hasPrefix("-ERR the bucket is strict"))
    }

    @Test(arguments: [
        ("GYRE.GET b k R", "syntax error"), ("GYRE.GET b k W 1", "syntax error"),
        ("GYRE.GET b k R 1 R 2", "syntax error"), ("GYRE.GET b k R 0", "invalid R '0'"),
        ("GYRE.GET b k R 4", "r, w, pr and pw must be"), ("GYRE.PUT b k v W 4", "r, w, pr and pw must be"),
        ("GYRE.PUT b k v TTL", "syntax error"), ("GYRE.PUT b k v TTL 0", "invalid TTL '0'"),
        ("GYRE.PUT b k v TTL -1", "invalid TTL"), ("GYRE.PUT b k v TTL 99999d", "invalid TTL"),
        ("GYRE.PUT b k v W 2 R 2", "syntax error"), ("GYRE.PUT b k v EX 10", "GYRE.PUT does not take the expiry"),
        ("GYRE.PUT b k v CONTENTTYPE application/x-gyre-set", "the content type"),
        (#"GYRE.PUT b k v CONTENTTYPE "a\r\nb""#, "a content type must be"),
        (#"GYRE.PUT b k v CONTENTTYPE "\xff""#, "a content type must be"),
        ("GYRE.DEL b k", "wrong number of arguments"), ("GYRE.DEL b k W 1", "the causal context is invalid"),
    ])
    func invalidArgumentsChangeNothing(command: String, error: String) throws {
        #expect(try self.ask(command).hasPrefix("-ERR " + error))
        #expect(try self.ask("GYRE.GET b k").hasSuffix(" *0"))
    }

    @Test func optionsApplyInMulti() throws {
        let commands = ["MULTI", "GYRE.PUT b k v TTL 100", "EXEC", "MULTI", "GYRE.PUT redis k v W 1", "EXEC"]
        let replies = try self.cluster.ask(self.cluster.connect(), commands)
        #expect(replies.contains("-ERR the bucket is strict"))
        #expect(try self.ttl("b k") > 99_000)
    }
}
