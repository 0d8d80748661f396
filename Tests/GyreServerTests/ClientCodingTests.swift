import Foundation
import GyreClient
import GyreMembership
import GyreMessages
import GyreServer
import NIOCore
import TestServer
import Testing

private struct Order: Codable, Equatable {
    var placedAt = Date(timeIntervalSince1970: 86_400)
}

private func first(_ one: Data, _ other: Data) -> Data { one }

/// How `Data`, collections and values with custom coders are stored and read.
@Suite(.serialized, .timeLimit(.minutes(2))) struct ClientCodingTests {
    private static let image = Data([0x89, 0x50, 0x4E, 0x47, 0xFF, 0xFF, 0xFF, 0])

    private func withNode(_ body: (GyreClient) async throws -> Void) async throws {
        try await TestServer.with { test in
            try await withClient(of: [test.server.listen], timeout: .seconds(20), body)
        }
    }

    private func stored(_ key: String, _ client: GyreClient) async throws -> Sibling {
        try #require(try await client.get(bucket: "b", key: key).siblings.first)
    }

    @Test func dataIsStoredAsBytesUnlessItsContentTypeIsJSON() async throws {
        try await self.withNode { client in
            let json = ByteBuffer(bytes: try JSONEncoder().encode(Self.image))
            let wanted = [
                "image/png": ByteBuffer(bytes: Self.image), "application/json-seq": ByteBuffer(bytes: Self.image),
                "": json, "Application/JSON ; charset=utf-8": json, "application/ld+json": json,
            ]
            for (contentType, bytes) in wanted {
                try await client.put(bucket: "b", key: "k", value: Self.image, contentType: contentType)
                let sibling = try await self.stored("k", client)
                #expect(sibling.value == bytes && sibling.metadata.isEmpty, "\(contentType)")
                #expect(try await client.get(bucket: "b", key: "k", as: Data.self) == Self.image, "\(contentType)")
            }
        }
    }

    @Test(arguments: [image, Data()]) func dataOfEarlierClientsIsReadable(data: Data) async throws {
        try await self.withNode { client in
            let earlier = ByteBuffer(bytes: try JSONEncoder().encode(data))
            try await client.put(bucket: "b", key: "k", value: earlier, contentType: "image/png")
            #expect(try await client.get(bucket: "b", key: "k", as: Data.self) == data)
            try await client.update(bucket: "b", key: "k", as: Data.self, merge: first) { $0 }
            let rewritten = try await self.stored("k", client)
            #expect(rewritten.value == ByteBuffer(bytes: data) && rewritten.contentType == "image/png")
        }
    }

    @Test(arguments: [#""QUJD""#, #""""#, #"""#, #""not base64""#, "null"])
    func bytesThatResembleTheEarlierFormAreReturnedUnchanged(text: String) async throws {
        let data = Data(text.utf8)
        try await self.withNode { client in
            try await client.put(bucket: "b", key: "put", value: data, contentType: "text/csv")
            await client.put(bucket: "b", values: ["batch": data], options: PutOptions(contentType: "text/csv"))
            try await client.update(bucket: "b", key: "update", as: Data.self, contentType: "text/csv", merge: first) {
                _ in data
            }
            let ownWrite = try await client.transaction { tx in
                try tx.put(bucket: "b", key: "transaction", value: data, contentType: "text/csv")
                return try await tx.get(bucket: "b", key: "transaction", as: Data.self)
            }
            #expect(ownWrite == data)
            for key in ["put", "batch", "update", "transaction"] {
                #expect(try await self.stored(key, client).value == ByteBuffer(string: text), "\(key)")
                #expect(try await client.get(bucket: "b", key: key, as: Data.self) == data, "\(key)")
            }
            try await client.update(bucket: "b", key: "put", as: Data.self, merge: first) { _ in Self.image }
            #expect(try await self.stored("put", client).metadata.isEmpty)
        }
    }

    @Test func bytesWithoutAContentTypeStayBytes() async throws {
        try await self.withNode { client in
            try await client.put(bucket: "b", key: "k", value: ByteBuffer(bytes: Self.image))
            try await client.update(bucket: "b", key: "k", as: Data.self, merge: first) { $0.map { $0 + [1] } }
            #expect(try await self.stored("k", client).value == ByteBuffer(bytes: Self.image + [1]))
        }
    }

    @Test(arguments: [image, nil]) func optionalDataIsReadAsItWasWritten(data: Data?) async throws {
        try await self.withNode { client in
            try await client.put(bucket: "b", key: "k", value: data, contentType: "image/png")
            #expect(try await self.stored("k", client).decoded(as: Data?.self) == data)
        }
    }

    @Test func aCollectionIsNotDecodedAsAValue() async throws {
        try await self.withNode { client in
            try await client.change(bucket: "b", key: "k", [.add("new")])
            let error = await #expect(throws: GyreError.self) {
                try await client.get(bucket: "b", key: "k", as: String.self)
            }
            #expect(error?.message == "the key holds a set, which cannot be decoded as String")
            await expect(code: .badRequest) { try await client.get(bucket: "b", key: "k", as: ByteBuffer.self) }
            await expect(code: .badRequest) {
                try await client.update(bucket: "b", key: "k", as: Data.self, merge: first) { _ in Self.image }
            }
            #expect(try await client.collection(bucket: "b", key: "k")?.texts == ["new"])
        }
    }

    @Test func theClientsCodersApplyToEveryCall() async throws {
        let encoder = JSONEncoder()
        encoder.dateEncodingStrategy = .iso8601
        let decoder = JSONDecoder()
        decoder.dateDecodingStrategy = .iso8601
        try await TestServer.with { test in
            var options = ClientOptions()
            options.timeout = .seconds(20)
            let client = try GyreClient(nodes: [test.address], options: options, encoder: encoder, decoder: decoder)
            func earlier(_ one: Order, _ other: Order) -> Order { one }
            try await client.put(bucket: "b", key: "put", value: Order())
            await client.put(bucket: "b", values: ["batch": Order()])
            try await client.update(bucket: "b", key: "update", as: Order.self, merge: earlier) { _ in Order() }
            try await client.transaction { tx in
                try tx.put(bucket: "b", key: "transaction", value: Order())
                #expect(try await tx.get(bucket: "b", key: "transaction", as: Order.self) == Order())
            }
            for key in ["put", "batch", "update", "transaction"] {
                let sibling = try await self.stored(key, client)
                #expect(String(buffer: sibling.value) == #"{"placedAt":"1970-01-02T00:00:00Z"}"#, "\(key)")
                #expect(try sibling.decoded(as: Order.self) == Order())
                #expect(try await client.get(bucket: "b", key: key, as: Order.self) == Order())
            }
            await client.close()
        }
    }

    @Test func aCallCanUseItsOwnCoders() async throws {
        try await self.withNode { client in
            try await client.put(bucket: "b", key: "k", value: Order(), encoder: PropertyListEncoder())
            #expect(try await self.stored("k", client).contentType == "application/x-plist")
            await expect(code: .badRequest) { try await client.get(bucket: "b", key: "k", as: Order.self) }
            let decoder = PropertyListDecoder()
            #expect(try await client.get(bucket: "b", key: "k", as: Order.self, decoder: decoder) == Order())
            // An update that changes the format does not keep the previous content type.
            func earlier(_ one: Order, _ other: Order) -> Order { one }
            try await client.update(bucket: "b", key: "k", as: Order.self, decoder: decoder, merge: earlier) { $0 }
            #expect(try await self.stored("k", client).contentType == "application/json")
            #expect(try await client.get(bucket: "b", key: "k", as: Order.self) == Order())
        }
    }

    @Test func theLocalizedDescriptionSaysWhatFailed() {
        let error: any Error = GyreError(Failure.exists)
        #expect(error.localizedDescription.hasPrefix("exists: the key already has a value"))
    }
}
