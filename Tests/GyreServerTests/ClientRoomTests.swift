import GyreBase
import GyreCausality
import GyreClient
import GyreMembership
import GyreMessages
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import Testing

private let overwrite = PutOptions(mode: .overwrite)
private let room = NodeConnection.operationsMax

/// A `RoutedClient` of `node` on a loop, for tests that care about the order in which calls are made.
private func withRoutedClient<Result: Sendable>(
    of node: FakeNode, _ options: ClientOptions = ClientOptions(),
    _ body: @escaping @Sendable (RoutedClient, CheckedContinuation<Result, Never>) -> Void
) async throws -> Result {
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    let seeds = [node.address]
    let client = try await loop.submit {
        NIOLoopBound(RoutedClient(seeds: seeds, options: options, loop: loop), eventLoop: loop)
    }.get()
    let result = await withCheckedContinuation { continuation in loop.execute { body(client.value, continuation) } }
    try await loop.submit { client.value.close() }.get()
    return result
}

private func put(_ key: String) throws -> ClientRequest {
    let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: key))
    return .put(PutRequest(id: RequestIDs().next(), name: name, seen: .overwrite, value: ByteBuffer()))
}

/// What exceeds a limit of requests in flight waits for its turn.
@Suite(.timeLimit(.minutes(2))) struct ClientRoomTests {
    @Test func thousandsOfPutsAtOnceAllSucceedOverOneConnection() async throws {
        let node = try await FakeNode(node: 1) { _ in .response(stored) }
        try await withClient(of: [node.address], timeout: .seconds(60)) { client in
            let failures = await withTaskGroup(of: GyreError?.self) { group in
                for index in 0..<5_000 {
                    group.addTask {
                        do throws(GyreError) {
                            try await client.put(bucket: "b", key: "\(index)", value: ByteBuffer(), options: overwrite)
                            return nil
                        } catch { return error }
                    }
                }
                return await group.reduce(into: [GyreError]()) { failures, error in
                    if let error { failures.append(error) }
                }
            }
            #expect(failures.isEmpty, "\(failures.count) failed: \(failures.prefix(1))")
        }
        #expect(node.requests.count == 5_000)
        #expect(node.connectionCount == 1)
    }

    /// A channel that takes a long write at once says that it has room again before the write has returned. With encryption, here one that
    /// changes nothing, all bytes go through the channel.
    @Test(arguments: [false, true])
    func aLongPutIsSentOnce(isEncrypted: Bool) async throws {
        let node = try await FakeNode(node: 1) { _ in .response(stored) }
        var options = ClientOptions()
        options.timeout = .seconds(60)
        let encryption = isEncrypted ? ConnectionEncryption(handlers: { _ in [] }, reason: { _ in nil }) : nil
        let client = try GyreClient(nodes: [node.address.description], options: options, encryption: encryption)
        let sizes = [70_000, 100_000, 300_000, 1 << 20, 3 << 20, 7 << 20, 0]
        for size in sizes {
            try await client.put(
                bucket: "b", key: "k", value: ByteBuffer(repeating: 1, count: size), options: overwrite)
        }
        await client.close()
        #expect(node.requests.map(\.valueBytes) == sizes)
        #expect(node.connectionCount == 1)
    }

    @Test func aNodeAtALimitIsAskedAgainUntilItHasRoom() async throws {
        let refusals = NIOLockedValueBox(12)
        let node = try await FakeNode(node: 1) { request in
            guard request != .admin(.status) else { return .silence }
            let isRefused = refusals.withLockedValue { value in
                value -= 1
                return value >= 0
            }
            return .response(isRefused ? .failed(.overloaded) : stored)
        }
        try await withClient(of: [node.address]) { client in
            try await client.put(bucket: "b", key: "k", value: ByteBuffer(), options: overwrite)
        }
        #expect(node.requests.count == 13)
    }

    @Test func aNodeThatStaysAtALimitIsNamedWhenTheDeadlineHasPassed() async throws {
        let node = try await FakeNode(node: 1) { _ in .response(.failed(.overloaded)) }
        // Pauses are drawn, so now and then the deadline passes while a request is under way, which is a timeout.
        let timeouts = NIOLockedValueBox(0)
        for _ in 0..<5 {
            let before = node.requests.count
            try await withClient(of: [node.address], timeout: .milliseconds(300)) { client in
                let start = ContinuousClock.now
                let error = await #expect(throws: GyreError.self) {
                    try await client.put(bucket: "b", key: "k", value: ByteBuffer(), options: overwrite)
                }
                if error?.code == .timeout {
                    timeouts.withLockedValue { $0 += 1 }
                } else {
                    #expect(error?.code == .overloaded && error?.mayHaveHappened == false)
                }
                // The lower bound is the promise: the client retries until its deadline.
                #expect(ContinuousClock.now - start >= .milliseconds(300))
            }
            let asked = node.requests.count - before
            #expect((3...80).contains(asked), "asked \(asked) times")
        }
        #expect(timeouts.withLockedValue { $0 } <= 2)
    }

    @Test func whoWaitsInVainLearnsThatNothingWasSent() async throws {
        let node = try await FakeNode(node: 1) { _ in .silence }
        let request = try put("late")
        let error = try await withRoutedClient(of: node) { client, continuation in
            for _ in 0..<room { client.submit(request, timeout: .seconds(60)) { _ in } }
            client.submit(request, timeout: .milliseconds(300)) { result in
                if case .failure(let error) = result { continuation.resume(returning: error) }
            }
        }
        #expect(error.code == .timeout && !error.mayHaveHappened && error.message.contains("nothing was sent"))
        #expect(node.requests.count <= room)
    }

    @Test func theDefaultTimeoutBeginsWhenTheTurnComes() async throws {
        let node = try await FakeNode(node: 1) { request in
            request.name?.key == ByteBuffer(string: "filler") ? .silence : .response(stored)
        }
        try await withClient(of: [node.address], timeout: .milliseconds(300)) { client in
            let fillers = PutOptions(mode: .overwrite, timeout: .milliseconds(900))
            let start = ContinuousClock.now
            async let filled = withTaskGroup(of: Void.self) { group in
                for _ in 0..<room {
                    group.addTask {
                        _ = try? await client.put(bucket: "b", key: "filler", value: ByteBuffer(), options: fillers)
                    }
                }
            }
            while node.requests.count < room - 1 { try await Task.sleep(for: .milliseconds(5)) }
            try await client.put(bucket: "b", key: "k", value: ByteBuffer(), options: overwrite)
            // The lower bound is the promise: the put has waited for the fillers, although its own timeout is shorter.
            #expect(ContinuousClock.now - start >= .milliseconds(900))
            await filled
        }
    }

    @Test func theLeastTimeLeftGoesFirstWhenRoomComesFree() async throws {
        let node = try await FakeNode(node: 1) { request in
            request.name?.key == ByteBuffer(string: "filler") ? .silence : .response(stored)
        }
        let filler = try put("filler")
        let waiting = try [("30 s", 30), ("10 s", 10), ("20 s", 20), ("10 s, later", 10)].map { key, seconds in
            (try put(key), TimeSpan.seconds(seconds))
        }
        let answers = NIOLockedValueBox(0)
        try await withRoutedClient(of: node) { (client, continuation: CheckedContinuation<Void, Never>) in
            for _ in 0..<room { client.submit(filler, timeout: .milliseconds(500)) { _ in } }
            for (request, timeout) in waiting {
                client.submit(request, timeout: timeout) { _ in
                    let count = answers.withLockedValue { value in
                        value += 1
                        return value
                    }
                    if count == waiting.count { continuation.resume() }
                }
            }
        }
        let order = node.requests.suffix(4).compactMap(\.name).map { String(buffer: $0.key) }
        #expect(order == ["10 s", "10 s, later", "20 s", "30 s"])
    }

    @Test func theQueueHasALimitThatAnswersAndClosingEmptiesIt() async throws {
        let node = try await FakeNode(node: 1) { _ in .silence }
        let request = try put("k")
        var options = ClientOptions()
        options.waitingMax = 100
        let outcomes = NIOLockedValueBox<[GyreError.Code: Int]>([:])
        try await withRoutedClient(of: node, options) { (client, continuation: CheckedContinuation<Void, Never>) in
            let count = room + 100 + 10
            for _ in 0..<count {
                client.submit(request, timeout: .seconds(60)) { result in
                    guard case .failure(let error) = result else { return }
                    let counts = outcomes.withLockedValue { counts in
                        counts[error.code, default: 0] += 1
                        return counts
                    }
                    if counts == [.overloaded: 10] { client.close() }
                    if counts.values.reduce(0, +) == count { continuation.resume() }
                }
            }
        }
        let counts = outcomes.withLockedValue { $0 }
        // A question about the node may have a place too.
        #expect((10...11).contains(counts[.overloaded, default: 0]) && counts[.closed, default: 0] >= 99, "\(counts)")
    }
}
