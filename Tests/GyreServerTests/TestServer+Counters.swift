import GyreMessages
import TestServer

extension TestServer {
    /// A counter of the node, asked over a connection of its own: that it answers shows that it lives.
    func counter(_ name: String) throws -> UInt64 {
        let socket = try RawSocket(port: self.port)
        _ = try socket.introduce()
        guard case .status(let report) = try socket.ask(.admin(.status)) else { return 0 }
        return report.counters.first { $0.name == name }?.value ?? 0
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
