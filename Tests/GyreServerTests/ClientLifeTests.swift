import GyreClient
import GyreMembership
import NIOCore
import NIOPosix
import Testing

/// How clients and their calls end.
@Suite(.timeLimit(.minutes(2))) struct ClientLifeTests {
    @Test func clientsThatAreDroppedGiveTheirConnectionsBack() async throws {
        let node = try await FakeNode(node: 1) { _ in .response(stored) }
        for _ in 0..<20 {
            let client = try GyreClient(nodes: [node.address.description])
            try await client.put(bucket: "b", key: "k", value: "v", mode: .overwrite)
        }
        #expect(node.connectionCount == 20)
        for _ in 0..<3_000 where node.openCount > 0 { try await Task.sleep(for: .milliseconds(10)) }
        #expect(node.openCount == 0)
    }

    @Test(arguments: [true, false])
    func aClientRunsUntilItsTaskIsCancelledOrItIsClosed(_ isCancelled: Bool) async throws {
        let node = try await FakeNode(node: 1) { _ in .response(stored) }
        let client = try GyreClient(nodes: [node.address.description])
        let running = Task { await client.run() }
        try await client.put(bucket: "b", key: "k", value: "v", mode: .overwrite)
        if isCancelled { running.cancel() } else { await client.close() }
        await running.value
        await expect(code: .closed) { try await client.put(bucket: "b", key: "k", value: "v") }
        await client.close()
    }

    @Test func cancellingATaskEndsItsCallAtOnce() async throws {
        let node = try await FakeNode(node: 1) { _ in .silence }
        try await withClient(of: [node.address], timeout: .seconds(100)) { client in
            for isWrite in [true, false] {
                let seen = node.requests.count
                let call = Task {
                    if isWrite {
                        try await client.put(bucket: "b", key: "k", value: "v", mode: .overwrite)
                    } else {
                        _ = try await client.get(bucket: "b", key: "k")
                    }
                }
                while node.requests.count == seen { try await Task.sleep(for: .milliseconds(5)) }
                call.cancel()
                let error = await #expect(throws: GyreError.self) { try await call.value }
                #expect(error?.isCancelled == true && error?.code == .closed && error?.mayHaveHappened == isWrite)
            }
        }
    }

    @Test func aTaskThatWasCancelledBeforeSendsNothing() async throws {
        let node = try await FakeNode(node: 1) { _ in .response(stored) }
        try await withClient(of: [node.address]) { client in
            let call = Task {
                while !Task.isCancelled { await Task.yield() }
                try await client.put(bucket: "b", key: "k", value: "v", mode: .overwrite)
            }
            call.cancel()
            let error = await #expect(throws: GyreError.self) { try await call.value }
            #expect(error?.isCancelled == true && error?.mayHaveHappened == false)
        }
        #expect(node.requests.isEmpty)
    }

    @Test func aCallEndsOnceWhenItsTaskIsCancelledAndItsClientClosedTogether() async throws {
        let node = try await FakeNode(node: 1) { _ in .silence }
        for _ in 0..<300 {
            let client = try GyreClient(nodes: [node.address.description])
            let call = Task { try await client.get(bucket: "b", key: "k", timeout: .seconds(60)) }
            async let closed: Void = client.close()
            call.cancel()
            await closed
            let error = await #expect(throws: GyreError.self) { try await call.value }
            #expect(error?.code == .closed)
        }
    }

    @Test func aClientWhoseGroupWasShutDownIsClosed() async throws {
        let node = try await FakeNode(node: 1) { _ in .response(stored) }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let client = try GyreClient(nodes: [node.address.description], group: group)
        try await client.put(bucket: "b", key: "k", value: "v", mode: .overwrite)
        try await group.shutdownGracefully()
        await expect(code: .closed) { try await client.get(bucket: "b", key: "k") }
        await client.close()
    }
}
