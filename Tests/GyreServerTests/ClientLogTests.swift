import GyreClient
import GyreMembership
import GyreMessages
import Logging
import NIOConcurrencyHelpers
import Testing

@Suite(.timeLimit(.minutes(2))) struct ClientLogTests {
    @Test func anOutageIsLoggedOnceWhenItBeginsAndOnceWhenItEnds() async throws {
        let node = try await FakeNode(node: 1) { _ in .hangUp }
        let handler = RecordingHandler(field: "node")
        var options = ClientOptions()
        options.timeout = .seconds(20)
        let client = try GyreClient(
            nodes: [node.address.description], options: options, logger: Logger(label: "test") { _ in handler })
        for _ in 0..<3 {
            await expect(code: .connectionLost) {
                try await client.put(bucket: "b", key: "k", value: "v", mode: .blind)
            }
        }
        let outage = "warning node is unavailable \(node.address)"
        #expect(handler.lines.withLockedValue { $0 } == [outage])

        node.follow { request in request == .admin(.status) ? .response(report(of: [])) : .response(stored) }
        let recovery = "info node is available again \(node.address)"
        while handler.lines.withLockedValue({ $0.count }) < 2 { try await Task.sleep(for: .milliseconds(10)) }
        #expect(handler.lines.withLockedValue { Array($0.prefix(2)) } == [outage, recovery])
        await client.close()
    }
}
