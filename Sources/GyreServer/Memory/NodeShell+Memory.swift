import GyreExecutor
import GyreMessages
import NIOCore

/// Limits that follow from the memory budget.
extension NodeShell {
    /// Replaces a value, or a page of keys or rows, with `overloaded` if the memory budget has no room for it.
    func bounded(_ response: ClientResponse) -> ClientResponse {
        if case .listed(let page) = response, !self.memory.hasRoom(for: page.names.reduce(0) { $0 + $1.readableBytes })
        {
            return .failed(.overloaded)
        }
        if case .queried(let page) = response {
            return self.memory.hasRoom(for: page.bytes) ? response : .failed(.overloaded)
        }
        guard case .found(let record) = response else { return response }
        self.coming.note(record.readableBytes)
        return self.memory.hasRoom(for: record.readableBytes) ? response : .failed(.overloaded)
    }

    /// Returns freed memory to the operating system if more than a quarter of the budget is in use. The allocator
    /// otherwise keeps it for ten seconds, and with many large requests that unused memory can exceed `--memory`.
    func returnMemoryIfScarce() {
        if self.memory.used > self.memory.most / 4 { Allocator.returnUnusedMemory() }
    }

    /// The maximum bytes of queued messages for one peer. They count toward the budget, and a few slow peers must leave
    /// room for clients.
    var peerOutputMost: Int { min(self.limits.peerOutputBytesMax, max(8 << 20, self.memory.most / 8)) }

    /// The response bytes at which a connection stops reading requests. The limit falls as memory fills, so slow
    /// readers of large responses pause first and leave room for other clients.
    var answerRoom: Int { min(self.limits.clientOutputPauseBytes, max(0, self.memory.left - self.coming.bytes) / 16) }
}
