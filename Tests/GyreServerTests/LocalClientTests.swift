import GyreBase
import GyreCausality
import GyreMessages
import GyreServer
import NIOCore
import TestServer
import Testing

private func put(_ local: LocalClient, _ key: String, _ value: ByteBuffer) throws -> ClientRequest {
    .put(
        PutRequest(
            id: local.makeRequestID(),
            name: try ObjectName(bucket: ByteBuffer(string: "local"), key: ByteBuffer(string: key)), seen: .overwrite,
            value: value))
}

@Suite("A request local")
struct LocalClientTests {
    @Test("is answered what a client on a connection would be")
    func answers() async throws {
        try await TestServer.with { test in
            let local = try await test.server.makeLocalClient()
            let value = ByteBuffer(string: "value")
            let stored = try await local.submit(try put(local, "key", value), timeout: .seconds(5)).get()
            guard case .stored(_, acks: 1, needed: 1) = stored else {
                Issue.record("answered \(stored)")
                return
            }
            let name = try ObjectName(bucket: ByteBuffer(string: "local"), key: ByteBuffer(string: "key"))
            let found = try await local.submit(.get(GetRequest(name: name)), timeout: .seconds(5)).get()
            guard case .found(let record) = found else {
                Issue.record("answered \(found)")
                return
            }
            #expect(try Siblings(encoded: record).versions.map(\.value) == [value])
            guard case .status(let report) = try await local.submit(.admin(.status), timeout: .seconds(5)).get() else {
                Issue.record("no status")
                return
            }
            #expect(report.process.connections == 0 && report.counters["connections_accepted"] == 0)
        }
    }

    @Test("answers overloaded when it is full, in number and in bytes, and recovers")
    func isBounded() async throws {
        try await TestServer.with { test in
            var limits = LocalClientLimits()
            limits.requestsInFlightMax = 2
            limits.requestBytesMax = 1_000
            let local = try await test.server.makeLocalClient(limits)
            let requests = try (0..<3).map { try put(local, "key\($0)", ByteBuffer(string: "v")) }
            let large = try put(local, "large", ByteBuffer(repeating: 1, count: 1_001))
            // All are submitted in one turn of the loop, in which no disk can answer.
            let futures = try await local.loop.submit {
                requests.map { local.submit($0, timeout: .seconds(5)) }
            }.get()
            let answers = try await EventLoopFuture.whenAllSucceed(futures, on: local.loop).get()
            #expect(answers.map { $0 == .failed(.overloaded) } == [false, false, true])
            #expect(try await local.submit(large, timeout: .seconds(5)).get() == .failed(.overloaded))
            guard case .stored = try await local.submit(requests[2], timeout: .seconds(5)).get() else {
                Issue.record("a local that has room again refuses")
                return
            }
        }
    }

    @Test("answers everybody when the node stops, and refuses afterwards")
    func ends() async throws {
        let test = try await TestServer.start()
        let local = try await test.server.makeLocalClient()
        test.server.beginStop()
        try await test.server.waitUntilStopped()
        #expect(try await local.submit(.admin(.status), timeout: .seconds(5)).get() == .failed(.notMember))
        await #expect(throws: ServerError.self) { _ = try await test.server.makeLocalClient() }
        try await test.stop()
    }
}
