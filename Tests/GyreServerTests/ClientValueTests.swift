import GyreClient
import GyreMessages
import GyreServer
import NIOCore
import TestServer
import Testing

private struct Cart: Codable, Hashable {
    var fruit: Set<String>

    init(_ fruit: String...) { self.fruit = Set(fruit) }

    func union(_ other: Cart) -> Cart {
        var cart = self
        cart.fruit.formUnion(other.fruit)
        return cart
    }
}

private func withNode(_ body: (GyreClient) async throws -> Void) async throws {
    try await TestServer.with { test in
        try await withClient(of: [test.server.listen], timeout: .seconds(20), body)
    }
}

/// Values of a program, many keys, and listings, against a real node.
@Suite(.timeLimit(.minutes(2))) struct ClientValueTests {
    @Test func textAndBytesAreStoredAsTheyAreAndTheRestAsJSON() async throws {
        try await withNode { client in
            try await client.put(bucket: "b", key: "text", value: "grüße")
            try await client.put(
                bucket: "b", key: "bytes", value: ByteBuffer(bytes: [0, 255]), timeToLive: .seconds(60))
            try await client.put(bucket: "b", key: "cart", value: Cart("apples"))
            try await client.put(bucket: "b", key: "number", value: 42, options: PutOptions(contentType: "text/plain"))
            let wanted = [
                ("text", ByteBuffer(string: "grüße"), "text/plain;charset=utf-8"),
                ("bytes", ByteBuffer(bytes: [0, 255]), ""),
                ("cart", ByteBuffer(string: #"{"fruit":["apples"]}"#), "application/json"),
                ("number", ByteBuffer(string: "42"), "text/plain"),
            ]
            for (key, bytes, contentType) in wanted {
                let sibling = try await client.get(bucket: "b", key: key).siblings.first
                #expect(sibling?.value == bytes && sibling?.contentType == contentType, "\(key)")
                #expect((sibling?.expiryMilliseconds != nil) == (key == "bytes"))
            }
            #expect(try await client.get(bucket: "b", key: "text", as: String.self) == "grüße")
            #expect(
                try await client.get(bucket: "b", key: "bytes", as: ByteBuffer.self) == ByteBuffer(bytes: [0, 255]))
            #expect(try await client.get(bucket: "b", key: "cart", as: Cart.self) == Cart("apples"))
            #expect(try await client.get(bucket: "b", key: "number", as: Int.self) == 42)
            #expect(try await client.get(bucket: "b", key: "nothing", as: Cart.self) == nil)
        }
    }

    @Test func severalValuesAreNeverReducedToOneInSilence() async throws {
        try await withNode { client in
            for fruit in ["apples", "pears", "plums"] {
                try await client.put(bucket: "b", key: "k", value: Cart(fruit), mode: .blind)
            }
            let error = await #expect(throws: GyreError.self) {
                try await client.get(bucket: "b", key: "k", as: Cart.self)
            }
            let found = try #require(error?.found)
            #expect(Set(try found.values(as: Cart.self)) == [Cart("apples"), Cart("pears"), Cart("plums")])
            let merged = try await client.get(bucket: "b", key: "k", as: Cart.self) { $0.union($1) }
            #expect(merged == Cart("apples", "pears", "plums"))
            // What came after the read is not replaced.
            try await client.put(bucket: "b", key: "k", value: Cart("dates"), mode: .blind)
            try await client.put(bucket: "b", key: "k", value: merged, mode: .given(found.context))
            let left = try await client.get(bucket: "b", key: "k").values(as: Cart.self)
            #expect(left.count == 2 && Set(left) == [Cart("apples", "pears", "plums"), Cart("dates")])
        }
    }

    @Test func aValueOfAnotherTypeComesWithTheError() async throws {
        try await withNode { client in
            try await client.put(bucket: "b", key: "json", value: ["fruit": 3])
            try await client.put(bucket: "b", key: "bytes", value: ByteBuffer(bytes: [0xff]))
            let noCart = await #expect(throws: GyreError.self) {
                try await client.get(bucket: "b", key: "json", as: Cart.self)
            }
            #expect(
                noCart?.message.contains("Cart: fruit: ") == true && noCart?.found?.siblings.count == 1,
                "\(noCart?.message ?? "")")
            let noText = await #expect(throws: GyreError.self) {
                try await client.get(bucket: "b", key: "bytes", as: String.self)
            }
            #expect(noText?.message.contains("UTF-8") == true && noText?.found?.siblings.count == 1)
            await expect(code: .badRequest) { try await client.put(bucket: "b", key: "k", value: Double.nan) }
        }
    }

    @Test func ofManyKeysEachHasItsOwnResult() async throws {
        try await withNode { client in
            var values = Dictionary(uniqueKeysWithValues: (0..<1_000).map { ("k\($0)", $0) })
            values[""] = 1
            let written = await client.put(bucket: "b", values: values, options: PutOptions(mode: .overwrite))
            #expect(written.count == 1_001)
            #expect(written.filter { (try? $0.value.get()) == nil }.map(\.key) == [""])
            let numbers = await client.get(bucket: "b", keys: ["k1", "k999", "k1000", "k1"], as: Int.self)
            let plain = try numbers.mapValues { try $0.get() }
            #expect(plain == ["k1": 1, "k999": 999, "k1000": nil])
            let deleted = await client.delete(bucket: "b", keys: (1..<1_000).map { "k\($0)" })
            #expect(deleted.count == 999 && deleted.values.allSatisfy { (try? $0.get()) != nil })
            let left = try await client.get(bucket: "b", keys: ["k0", "k1"]).mapValues { try $0.get().isFound }
            #expect(left == ["k0": true, "k1": false])
        }
    }

    @Test func namesThatDifferOnlyInTheirNormalizationAreNotMixedUp() async throws {
        try await withNode { client in
            let names = ["caf\u{E9}", "cafe\u{301}"]
            for name in names {
                try await client.put(bucket: name, key: "k", value: "v")
                try await client.put(bucket: names[0], key: name, value: "v")
            }
            var buckets: [[UInt8]] = []
            for try await bucket in client.allBucketNames() { buckets.append(Array(bucket.utf8)) }
            #expect(Set(buckets) == Set(names.map { Array($0.utf8) }))
            let deleted = await client.delete(bucket: names[0], keys: names + ["k"])
            await expect(code: .badRequest) { _ = try deleted[names[0]]?.get() }
            for name in names { #expect(try await client.get(bucket: names[0], key: name).isFound) }
            #expect(try await !client.get(bucket: names[0], key: "k").isFound)
        }
    }

    @Test func listingsGoThroughAllPagesByThemselves() async throws {
        try await withNode { client in
            let keys = Set((0..<250).map { "k\($0)" })
            _ = await client.put(bucket: "b1", values: Dictionary(uniqueKeysWithValues: keys.map { ($0, "v") }))
            for bucket in ["b2", "b3"] { try await client.put(bucket: bucket, key: "other", value: "v") }
            var listed: [String] = []
            for try await key in client.allKeys(bucket: "b1", pageSize: 7) { listed.append(key) }
            #expect(listed.count == 250 && Set(listed) == keys)
            var few: [String] = []
            for try await key in client.allKeys(bucket: "b1", prefix: "k24") { few.append(key) }
            #expect(few.sorted() == ["k24"] + (240..<250).map { "k\($0)" })
            var buckets: [String] = []
            for try await bucket in client.allBucketNames(pageSize: 1) { buckets.append(bucket) }
            #expect(buckets.sorted() == ["b1", "b2", "b3"])
            await expect(code: .badRequest) { for try await _ in client.allKeys(bucket: "b1", pageSize: 0) {} }
        }
    }

    @Test(
        "each cause has a public code, and lost data is not a usage error",
        arguments: [
            (Failure.missingSegment, "corrupt"), (.diskFull, "diskFull"), (.clocksDisagree, "unavailable"),
            (.longList, "badRequest"), (.readOnly(BucketHome("eu")), "badRequest"), (.lockBusy, "exists"),
            (.conflict, "exists"), (.notAtomic, "badRequest"),
        ])
    func publicCodes(failure: Failure, name: String) { #expect(GyreError(failure).name == name) }

    @Test func aTransactionThatCannotBeAtomicHasItsOwnProperty() {
        let error = GyreError(Failure.notAtomic)
        #expect(error.isNotAtomic)
        #expect(!error.mayHaveHappened)
        // Programs for earlier versions recognize the error by these words.
        #expect(error.message.contains("cannot be atomic"))
        #expect(!GyreError(.badRequest("the request is invalid")).isNotAtomic)
    }

    @Test("the text of a bad request does not decide its cause")
    func textIsNotACause() {
        #expect(!GyreError(.badRequest(GyreError(Failure.longList).message)).isLongList)
        #expect(!GyreError(.badRequest(BucketHome("eu").refusalText(bucket: nil))).isReadOnly)
    }

    @Test func errorsSpeakToProgramsAndToTheCommandLineInTheirOwnWords() {
        let failures: [Failure] = [
            .unavailable(needed: 2, got: 1), .unknown(needed: 2, got: 1), .overloaded, .tooLarge(.valueBytes, 1),
            .timeout,
            .notMember, .corrupt, .exists, .diskFull, .clocksDisagree, .longList, .missingSegment, .lockBusy, .conflict,
            .notAtomic,
        ]
        for error in failures.map({ GyreError($0) }) {
            #expect(!error.description.contains("--") && !error.description.contains("'gyre"), "\(error)")
        }
        #expect(GyreError(Failure.timeout).commandText.contains("--timeout"))
        #expect(GyreError(Failure.exists).commandText.contains("--if-absent"))
    }
}
