import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

extension RedisCluster {
    /// Sets `conflicts=siblings` on database 0.
    func keepSiblings() throws {
        _ = try self.ask(.admin(.bucketSet(BucketName(ByteBuffer(string: "redis")), [.siblings(.showAll)])))
        try self.wait(.seconds(2))
    }
}

@Suite("A bucket that keeps siblings")
struct KeptSiblingsTests {
    /// Before; side A; side B, two seconds later; the siblings after the partition. `#` is the key.
    private static let cases = """
        PING; SET # a; SET # b; a b
        PING; SET # a; SET # b PX 300; a
        PING; SET # a; SET # 7, DEL #; a
        PING; SET # a; INCR #, DEL #; a
        SET # old; SET # a; DEL #; a
        SET # old; SET # a; EXPIRE # 900; a old
        SET # 40; DEL #; INCRBY # 5; 5
        INCRBY # 40; SET # a; INCRBY # 5; 5 a
        INCRBY # 40; INCRBY # 5; SET # a; 5 a
        INCRBY # 40; SET # a; SET # b; a b
        INCRBY # 40; SET # a; DEL #; a
        INCRBY # 40; SET # a; EXPIRE # 900; a
        PING; SET # 7, INCRBY # 1000; SET # 20, INCR #; 1007 21
        PING; INCRBY # 1000; SET # 20, INCR #; 1000 21
        INCRBY # 40; INCRBY # 1000; SET # 0, INCR #; 1 1000
        SET # 40; INCRBY # 5; DEL #, INCR #; 6
        PING; INCRBY # 5; SET # 7, DEL #; 5
        PING; SET # 7, INCR #; SET # 20, DEL #; 8
        PING; SADD # x; SET # 7, DEL #, SADD # y; {x y}
        SADD # x; SET # a; SADD # y; a {y}
        SADD # x; SADD # y; SET # a; a {y}
        PING; SADD # x; INCR #; 1 {x}
        PING; SADD # x; HSET # f 1; {f} {x}
        """

    private let cluster: RedisCluster

    init() throws {
        self.cluster = try RedisCluster(nodes: 4, collects: true)
        try self.cluster.keepSiblings()
    }

    private func siblings(of key: String) throws -> String {
        guard case .found(let record) = try self.cluster.ask(.get(GetRequest(name: try name(key)))) else { return "" }
        return try Siblings(encoded: record).versions.map { version in
            guard let collection = Collection(version) else { return String(buffer: version.value) }
            var members: [String] = []
            collection.forEach(at: 0) { member, _ in
                members.append(String(buffer: member))
                return true
            }
            return "{\(members.joined(separator: " "))}"
        }.sorted().joined(separator: " ")
    }

    @Test("shows every plain value, and one value of each other type")
    func partition() throws {
        let rows = Self.cases.split(separator: "\n").enumerated().map {
            $1.replacing("#", with: "k\($0)").split(separator: "; ")
        }
        func run(_ column: Int, at node: Int) throws {
            let commands = rows.map { $0[column].replacing(", ", with: "\n") }.joined(separator: "\n")
            try converse(commands, in: self.cluster, on: self.cluster.connect(node))
        }
        try run(0, at: 2)
        try self.cluster.wait(.seconds(1))
        self.cluster.isolate([0, 1])
        try self.cluster.wait(.seconds(15))
        try run(1, at: 0)
        try self.cluster.wait(.seconds(2))
        try run(2, at: 2)
        try self.cluster.wait(.seconds(15))
        self.cluster.isolate([])
        try self.cluster.wait(.seconds(40))
        for (index, row) in rows.enumerated() { #expect(try self.siblings(of: "k\(index)") == row[3], "\(row)") }
    }

    @Test("keeps no delete marker, alone or beside a later value")
    func markers() throws {
        try converse("INCR n | SADD s x | SET p 1\nDEL n s p\nGYRE.PUT redis p text\nwait 30000", in: self.cluster)
        for key in ["n", "s"] { #expect(self.cluster.records(of: try name(key)).allSatisfy { $0.isEmpty }) }
        #expect(self.cluster.records(of: try name("p")).allSatisfy { !$0.versions.contains(where: \.isEnded) })
        #expect(try self.siblings(of: "p") == "text")
    }

    @Test("increments the value that is shown, and not a later one that has expired")
    func expiredSibling() throws {
        try converse(
            "GYRE.PUT redis n 5\nGYRE.PUT redis n 9 TTL 100ms\nwait 300\nINCR n -> :6\nGET n -> $1 6", in: self.cluster)
    }
}
