import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

struct QueryTests {
    private static let bucket = ByteBuffer(string: "b@ordered")
    private let cluster: TestCluster

    init() throws {
        self.cluster = try TestCluster(count: 3)
        self.cluster.advance(.seconds(3))
    }

    /// Stores a key on some owners only, as if the others had missed the write.
    private func store(
        _ key: String, on owners: [Int], value: String = "v", counter: UInt64 = 1, ttl: UInt64? = nil,
        isDeleted: Bool = false
    ) throws {
        let name = try ObjectName(bucket: Self.bucket, key: ByteBuffer(string: key))
        var siblings = Siblings()
        let version = Version(
            dot: Dot(node: NodeID(rawValue: 77), counter: counter),
            time: HybridTime(wall: self.cluster.now.wall, logical: 0),
            expiry: ttl.map { WallTime(milliseconds: self.cluster.now.wall.milliseconds + $0) }, metadata: .none,
            value: ByteBuffer(string: value))
        siblings.put(version, seen: .blind)
        if isDeleted { siblings.delete(seen: .overwrite) }
        for owner in owners {
            _ = self.cluster.nodes[owner].disk.answer(.merge(StorageTag(rawValue: 0), name, record: siblings.encoded))
        }
    }

    private static func request(limit: Int = 100, isReversed: Bool = false) throws -> QueryRequest {
        var request = try QueryRequest(
            bucket: Self.bucket, QueryBounds(prefix: ByteBuffer(string: "g/")), isReversed: isReversed)
        request.limit = limit
        return request
    }

    /// The keys of all pages, each of which is requested from another node.
    private func pages(of first: QueryRequest) throws -> [[String]] {
        var request = first
        var pages: [[String]] = []
        while case .queried(let page)? = self.cluster.ask(pages.count % 3, .query(request)) {
            pages.append(page.rows.map { String(buffer: $0.key) })
            guard let cursor = request.cursor(after: page) else { return pages }
            try request.resume(at: cursor)
        }
        Issue.record("page \(pages.count) failed: \(String(describing: self.cluster.latestAnswer(pages.count % 3)))")
        return pages
    }

    @Test(arguments: [1, 2, 5, 100], [false, true])
    func everyKeyIsFoundAlthoughEachOwnerLacksSome(limit: Int, isReversed: Bool) throws {
        let keys = (10..<40).map { "g/\($0)" }
        for (place, key) in keys.enumerated() { try self.store(key, on: [place / 4 % 3, (place / 4 + 1) % 3]) }
        try self.store("h/1", on: [0, 1, 2])
        let pages = try self.pages(of: Self.request(limit: limit, isReversed: isReversed))
        #expect(Array(pages.joined()) == (isReversed ? keys.reversed() : keys))
        #expect(pages.allSatisfy { $0.count <= limit })
    }

    @Test func theEntriesOfAStaleOwnerAreNoRows() throws {
        for number in 10..<40 {
            try self.store("g/\(number)", on: [0])
            try self.store("g/\(number)", on: [1, 2], isDeleted: number != 35)
        }
        #expect(Array(try self.pages(of: Self.request(limit: 2)).joined()) == ["g/35"])
    }

    @Test func aPageEndsAtFourMebibytesButHasAtLeastOneRow() throws {
        for number in 0..<3 {
            try self.store("g/\(number)", on: [0, 1, 2], value: String(repeating: "v", count: 3 << 20))
        }
        #expect(try self.pages(of: Self.request()) == [["g/0"], ["g/1"], ["g/2"]])
    }

    @Test func anOwnerWhoseScanFailsDoesNotCount() throws {
        try self.store("g/1", on: [0, 1, 2])
        self.cluster.nodes[0].disk.refuses = { if case .index = $0 { true } else { false } }
        #expect(try self.pages(of: Self.request()) == [["g/1"]])
        self.cluster.nodes[1].disk.refuses = self.cluster.nodes[0].disk.refuses
        #expect(self.cluster.ask(2, .query(try Self.request())) == .failed(.unavailable(needed: 2, got: 1)))
    }

    /// The values of the first page, as one node returns them.
    private func values(through node: Int) throws -> [String]? {
        guard case .queried(let page)? = self.cluster.ask(node, .query(try Self.request())) else { return nil }
        return try page.rows.flatMap { try Siblings(encoded: $0.record).versions.map { String(buffer: $0.value) } }
    }

    @Test func smallRowsOnWhichTheOwnersAgreeNeedNoGet() throws {
        for key in ["g/1", "g/2"] { try self.store(key, on: [0, 1, 2], value: key) }
        self.cluster.loses = { if case .fetched = $0 { true } else if case .digests = $0 { true } else { false } }
        for node in 0..<3 { #expect(try self.values(through: node) == ["g/1", "g/2"]) }
    }

    @Test(arguments: 0..<3, 0..<3)
    func theOutdatedCopyOfOneOwnerIsNoRow(stale: Int, coordinator: Int) throws {
        let others = (0..<3).filter { $0 != stale }
        for key in ["g/1", "g/2", "g/3"] { try self.store(key, on: [0, 1, 2], value: "old") }
        try self.store("g/1", on: others, value: "new", counter: 2)
        try self.store("g/2", on: others, counter: 2, isDeleted: true)
        #expect(try self.values(through: coordinator) == ["new", "old"])
    }

    @Test func aCopyThatHasExpiredIsNoRow() throws {
        try self.store("g/1", on: [0, 1, 2], value: "brief", ttl: 500)
        try self.store("g/2", on: [0, 1, 2], value: "lasting", ttl: 60_000)
        #expect(try self.values(through: 0) == ["brief", "lasting"])
        self.cluster.advance(.milliseconds(501))
        #expect(try self.values(through: 0) == ["lasting"])
    }

    @Test func aFailedGetFailsThePage() throws {
        try self.store("g/1", on: [0, 1, 2], value: String(repeating: "v", count: 2 * IndexEntry.recordBytesMax))
        self.cluster.loses = { if case .fetched = $0 { true } else if case .digests = $0 { true } else { false } }
        self.cluster.ask(0, .query(try Self.request()))
        self.cluster.advance(.seconds(2))
        guard case .failed? = self.cluster.latestAnswer(0) else {
            Issue.record("the page ended with \(String(describing: self.cluster.latestAnswer(0)))")
            return
        }
    }

    @Test func aCursorIsValidOnlyForItsQuery() throws {
        let request = try Self.request()
        let cursor = try #require(request.cursor(after: QueryAnswer(rows: [], last: ByteBuffer(string: "g/1"))))
        var reversed = try Self.request(isReversed: true)
        #expect(throws: Failure.self) { try reversed.resume(at: cursor) }
        for invalid in ["", "q", String(cursor.dropLast()), "qA" + cursor.dropFirst(2), cursor + "AAAA"] {
            var same = request
            #expect(throws: Failure.self, "\(invalid)") { try same.resume(at: invalid) }
        }
    }
}
