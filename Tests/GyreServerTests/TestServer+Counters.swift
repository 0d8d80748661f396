import GyreAdmin
import GyreMessages
import TestServer

extension TestServer {
    /// The node's status, asked over a connection of its own: that it answers shows that it lives.
    func status() throws -> NodeStatus {
        let socket = try RawSocket(port: self.port)
        _ = try socket.introduce()
        return try StatusQuestion.answer(in: socket.ask(StatusQuestion.clientRequest) ?? .failed(.timeout))
    }

    /// A counter of the node, or the number of its open `connections`.
    func counter(_ name: String) throws -> UInt64 {
        let status = try self.status()
        return name == "connections" ? UInt64(status.process.connections) : status.counters[name] ?? 0
    }

    /// Waits up to half a minute for a counter to be `wanted`, and returns what it last was. Another look may find something else: the
    /// connection that asked is counted for a moment longer.
    func counter(_ name: String, awaiting wanted: UInt64) async throws -> UInt64 {
        let end = ContinuousClock.now + .seconds(30)
        while true {
            let value = try self.counter(name)
            if value == wanted || ContinuousClock.now >= end { return value }
            try await Task.sleep(for: .milliseconds(10))
        }
    }
}
