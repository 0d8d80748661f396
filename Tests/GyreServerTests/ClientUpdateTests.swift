import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import GyreServer
import NIOCore
import TestServer
import Testing

private typealias Cart = Set<String>

private struct Declined: Error {}

private func union(_ one: Cart, _ other: Cart) -> Cart { one.union(other) }

extension GyreClient {
    fileprivate func add(_ item: String, to bucket: String, attempts: Int = 32) async throws {
        try await self.update(bucket: bucket, key: "k", as: Cart.self, attempts: attempts, merge: union) { cart in
            (cart ?? []).union([item])
        }
    }

    fileprivate func carts(in bucket: String) async throws -> Set<Cart> {
        Set(try await self.get(bucket: bucket, key: "k").values(as: Cart.self))
    }
}

/// `GyreClient.update`. `Tests/integration/siblings` runs it on five nodes while one is killed.
@Suite(.serialized, .timeLimit(.minutes(2))) struct ClientUpdateTests {
    private static let buckets = ["siblings", "latest", "strict"]

    private func withNode(region: String = "", _ body: (GyreClient) async throws -> Void) async throws {
        func configure(_ options: inout ServerOptions) { options.region = region }
        try await TestServer.with(configure) { test in
            try await withClient(of: [test.server.listen], timeout: .seconds(20)) { client in
                try await client.setBucket("latest", [.conflicts(.lww), .sloppy(true)])
                try await client.setBucket("strict", [.conflicts(.lww), .sloppy(false)])
                try await body(client)
            }
        }
    }

    @Test func aConcurrentUpdateBecomesASiblingAndTheNextUpdateMergesIt() async throws {
        try await self.withNode { client in
            var runs = 0
            try await client.update(bucket: "siblings", key: "k", as: Cart.self, merge: union) { cart in
                runs += 1
                #expect(cart == nil)
                try await client.add("milk", to: "siblings")
                return ["pears"]
            }
            #expect(runs == 1)
            #expect(try await client.carts(in: "siblings") == [["milk"], ["pears"]])
            try await client.add("bread", to: "siblings")
            #expect(try await client.carts(in: "siblings") == [["bread", "milk", "pears"]])
        }
    }

    @Test(arguments: ["latest", "strict", "redis"])
    func aConcurrentUpdateIsNotHiddenWhereTheLastWriteWins(bucket: String) async throws {
        try await self.withNode { client in
            var seen: [Cart?] = []
            let stored = try await client.update(bucket: bucket, key: "k", as: Cart.self, merge: union) { cart in
                seen.append(cart)
                if seen.count == 1 { try await client.add("milk", to: bucket) }
                return (cart ?? []).union(["pears"])
            }
            #expect(seen == [nil, ["milk"]])
            #expect(stored == ["milk", "pears"])
            #expect(try await client.carts(in: bucket) == [["milk", "pears"]])
        }
    }

    @Test func attemptsAreLimited() async throws {
        try await self.withNode { client in
            var runs = 0
            let error = await #expect(throws: GyreError.self) {
                try await client.update(bucket: "strict", key: "k", as: Cart.self, attempts: 3, merge: union) { _ in
                    runs += 1
                    try await client.add("\(runs)", to: "strict")
                    return ["never"]
                }
            }
            #expect(error?.code == .exists && error?.mayHaveHappened == false)
            let carts = try await client.carts(in: "strict")
            #expect(carts == [["1", "2", "3"]])
        }
    }

    @Test func aKeyThatFillsWithSiblingsIsReadAgain() async throws {
        try await self.withNode { client in
            var runs = 0
            try await client.update(bucket: "siblings", key: "k", as: Cart.self, merge: union) { cart in
                runs += 1
                for number in 0..<Siblings.siblingsMax where runs == 1 {
                    try await client.put(bucket: "siblings", key: "k", value: ["\(number)"], mode: .blind)
                }
                return (cart ?? []).union(["last"])
            }
            #expect(try await client.carts(in: "siblings").map(\.count) == [Siblings.siblingsMax + 1])
        }
    }

    @Test(arguments: buckets) func returningNilDeletesOnlyWhatWasRead(bucket: String) async throws {
        try await self.withNode { client in
            try await client.update(bucket: bucket, key: "k", as: Cart.self, merge: union) { _ in nil }
            try await client.add("apples", to: bucket)
            try await client.update(bucket: bucket, key: "k", as: Cart.self, merge: union) { cart in
                guard cart == ["apples"] else { return cart }
                try await client.add("milk", to: bucket)
                return nil
            }
            #expect(try await client.carts(in: bucket) == [["apples", "milk"]])
            try await client.update(bucket: bucket, key: "k", as: Cart.self, merge: union) { _ in nil }
            #expect(try await client.carts(in: bucket) == [])
            try await client.add("figs", to: bucket)
            #expect(try await client.carts(in: bucket) == [["figs"]])
        }
    }

    @Test func anUpdateSurvivesAConcurrentDelete() async throws {
        try await self.withNode { client in
            try await client.add("apples", to: "siblings")
            try await client.update(bucket: "siblings", key: "k", as: Cart.self, merge: union) { cart in
                try await client.delete(bucket: "siblings", key: "k")
                return cart?.union(["pears"])
            }
            #expect(try await client.carts(in: "siblings") == [["apples", "pears"]])
        }
    }

    @Test func nothingIsWrittenAfterAnErrorOfTheClosureOrTheDecoder() async throws {
        try await self.withNode { client in
            try await client.add("apples", to: "siblings")
            await #expect(throws: Declined.self) {
                try await client.update(bucket: "siblings", key: "k", as: Cart.self, merge: union) { _ in
                    throw Declined()
                }
            }
            try await client.put(bucket: "siblings", key: "k", value: "not JSON", mode: .blind)
            let before = try await client.get(bucket: "siblings", key: "k")
            let error = await #expect(throws: GyreError.self) { try await client.add("pears", to: "siblings") }
            #expect(error?.code == .badRequest && error?.found == before && before.siblings.count == 2)
            #expect(try await client.get(bucket: "siblings", key: "k") == before)
        }
    }

    @Test(arguments: buckets) func theTTLContentTypeAndMetadataAreKeptUnlessGiven(bucket: String) async throws {
        try await self.withNode { client in
            let shop = [UserMetadata(name: ByteBuffer(string: "shop"), value: ByteBuffer(string: "north"))]
            let type = "application/vnd.cart+json"
            try await client.put(
                bucket: bucket, key: "k", value: ["apples"], contentType: type, metadata: shop,
                timeToLive: .seconds(3_600))
            let first = try #require(try await client.get(bucket: bucket, key: "k").siblings.first?.expiryMilliseconds)
            try await client.add("pears", to: bucket)
            let kept = try #require(try await client.get(bucket: bucket, key: "k").siblings.first)
            #expect(kept.contentType == type && kept.metadata == shop)
            #expect(kept.expiryMilliseconds == first)

            try await client.update(
                bucket: bucket, key: "k", as: Cart.self, contentType: "application/json", metadata: [],
                timeToLive: .seconds(7_200), merge: union
            ) { $0 }
            let changed = try #require(try await client.get(bucket: bucket, key: "k").siblings.first)
            #expect(changed.contentType == "application/json" && changed.metadata.isEmpty)
            #expect(changed.expiryMilliseconds ?? 0 > first + 3_000_000)
        }
    }

    @Test(arguments: buckets) func aPermanentKeyDoesNotGetTheDefaultTTL(bucket: String) async throws {
        try await self.withNode { client in
            try await client.add("apples", to: bucket)
            try await client.setBucket(bucket, [.timeToLive(.seconds(600))])
            try await client.add("pears", to: bucket)
            #expect(try await client.get(bucket: bucket, key: "k").siblings.map(\.expiryMilliseconds) == [nil])
            try await client.delete(bucket: bucket, key: "k")
            try await client.add("plums", to: bucket)
            #expect(try await client.get(bucket: bucket, key: "k").siblings.first?.expiryMilliseconds != nil)
        }
    }

    /// A field that expires during the read may have received a new TTL meanwhile.
    @Test func theFeedJudgesFieldsByTheStartOfItsRead() async throws {
        try await self.withNode { client in
            let name = try ObjectName(bucket: ByteBuffer(string: "strict"), key: ByteBuffer(string: "k"))
            let expiry: UInt64 = 1 << 50
            let edit = MemberEdit.put(field: ByteBuffer(string: "f"), value: ByteBuffer(string: "v"), expiry: expiry)
            _ = try await client.call(
                .admin(.operate(KeyOperationRequest(.change(CollectionChange(edits: [edit])), on: name))))
            let ask: FeedAsk = { request throws(GyreError) in
                let response = try await client.call(request)
                try? await Task.sleep(for: .milliseconds(50))
                return response
            }
            let clock: FeedClock = { _ throws(GyreError) in WallTime(milliseconds: expiry + 10) }
            let change = try await KeyChange(
                reading: FeedName(name: name, reads: 1), isKeyOnly: false, ask: ask, clock: clock)
            #expect(change.collection?.texts == ["f"])
        }
    }

    @Test func mergedSiblingsLiveAsLongAsTheLongestLivedOne() async throws {
        try await self.withNode { client in
            for seconds in [7_200, 600] {
                try await client.put(
                    bucket: "siblings", key: "k", value: ["a"], mode: .blind, timeToLive: .seconds(seconds))
            }
            try await client.add("b", to: "siblings")
            let merged = try #require(try await client.get(bucket: "siblings", key: "k").siblings.first)
            #expect(merged.expiryMilliseconds ?? 0 > merged.modifiedMilliseconds + 7_000_000)
            try await client.put(bucket: "siblings", key: "k", value: ["c"], mode: .blind)
            try await client.add("d", to: "siblings")
            #expect(try await client.get(bucket: "siblings", key: "k").siblings.map(\.expiryMilliseconds) == [nil])
        }
    }

    @Test func aConditionalWriteRefusesAQuorumThatItWouldIgnore() async throws {
        try await self.withNode { client in
            await expect(code: .badRequest) {
                try await client.update(bucket: "latest", key: "k", as: Cart.self, writes: .all, merge: union) { _ in []
                }
            }
            let carts = try await client.carts(in: "latest")
            #expect(carts.isEmpty)
        }
    }

    @Test func aRegionWithoutLinksNeedsNoHome() async throws {
        try await self.withNode(region: "eu") { client in
            try await client.add("apples", to: "latest")
            #expect(try await client.carts(in: "latest") == [["apples"]])
        }
    }

    @Test(arguments: ["carts", "redis"], [FakeNode.Answer.hangUp, .response(.failed(.unknown(needed: 2, got: 1)))])
    func aWriteWithAnUnknownOutcomeIsNotRepeated(bucket: String, answer: FakeNode.Answer) async throws {
        let properties = BucketRecord(
            name: try BucketName(ByteBuffer(string: bucket)), properties: BucketProperties(),
            version: BucketVersion(counter: 0, node: NodeID(rawValue: 1)))
        let node = try await FakeNode(node: 1) { request in
            switch request {
            case .get: .response(.notFound(context: VersionVector()))
            case .admin(.status): .response(report(of: []))
            case .admin(.bucketShow):
                .response(.buckets(BucketReport(replicas: 3, reads: 2, writes: 2, buckets: [properties])))
            default: answer
            }
        }
        try await withClient(of: [node.address], timeout: .seconds(20)) { client in
            let error = await #expect(throws: GyreError.self) { try await client.add("apples", to: bucket) }
            #expect(error?.mayHaveHappened == true)
            #expect(node.requests.count == 3, "one lookup, one read and one write")
        }
    }
}
