import GyreBase
import GyreClient
import GyreMessages
import NIOConcurrencyHelpers
import Testing

/// When the client sends a key operation again, and when it must not.
@Suite struct ClientKeyOperationTests {
    /// Increments at two nodes. The first operation gets `firstAnswer`, and any later one succeeds.
    /// - Returns: the sum or the error, and how many operations the nodes received.
    private func increment(firstAnswer: FakeNode.Answer) async throws -> (result: Result<Int64, GyreError>, sent: Int) {
        let sent = NIOLockedValueBox(0)
        let script: FakeNode.Script = { request in
            // Status requests get an answer too, or the client would take a node for unhealthy after half a second.
            guard request.keyOperation != nil else { return .response(.failed(.corrupt)) }
            return sent.withLockedValue { sent -> FakeNode.Answer in
                sent += 1
                return sent == 1 ? firstAnswer : .response(.operated(.incremented(sum: 1)))
            }
        }
        let nodes = [
            try await FakeNode(node: 1, script: script),
            try await FakeNode(node: 2, script: script),
        ]
        var result = Result<Int64, GyreError>.success(0)
        try await withClient(of: nodes.map(\.address), timeout: .seconds(30)) { client in
            do throws(GyreError) {
                // With W = 1, a failed read would also make the client try again with R = 1.
                result = .success(try await client.increment(bucket: "b", key: "k", writes: .one))
            } catch { result = .failure(error) }
        }
        #expect(!nodes.flatMap(\.requests).contains { if case .admin(.bucketShow) = $0 { true } else { false } })
        return (result, sent.withLockedValue { $0 })
    }

    @Test(arguments: [
        FakeNode.Answer.hangUp, .response(.failed(.timeout)), .response(.failed(.unknown(needed: 2, got: 1))),
    ])
    func anOperationThatMayHaveHappenedIsNotSentAgain(_ answer: FakeNode.Answer) async throws {
        let (result, sent) = try await self.increment(firstAnswer: answer)
        #expect(sent == 1)
        let error = try #require(throws: GyreError.self) { try result.get() }
        #expect(error.mayHaveHappened)
    }

    @Test(arguments: [
        ClientResponse.operated(.readTimedOut), .failed(.overloaded), .failed(.notMember),
        .failed(.unavailable(needed: 2, got: 1)),
    ])
    func anOperationThatChangedNothingIsSentToAnotherNode(_ response: ClientResponse) async throws {
        let (result, sent) = try await self.increment(firstAnswer: .response(response))
        #expect(result == .success(1))
        #expect(sent == 2)
    }
}
