import GyreData
import GyreMessages
import NIOCore

/// What there is room for.
extension NodeShell {
    /// Lets go of a value or a page of names for which there is no room, rather than keep it for its client.
    func bounded(_ response: ClientResponse) -> ClientResponse {
        if case .listed(let page) = response, !self.memory.hasRoom(for: page.names.reduce(0) { $0 + $1.readableBytes })
        {
            return .failed(.overloaded)
        }
        guard case .found(let record) = response else { return response }
        self.coming.note(record.readableBytes)
        return self.memory.hasRoom(for: record.readableBytes) ? response : .failed(.overloaded)
    }

    /// The allocator keeps freed pages for ten seconds, which in a crowd of large requests adds more than `--memory` to the process.
    func returnMemoryIfScarce() {
        if self.memory.used > self.memory.most / 4 { Allocator.returnUnusedMemory() }
    }

    /// The most bytes of messages that wait for one peer. They count in the budget, and a few slow peers must leave room for clients.
    var peerOutputMost: Int { min(self.limits.peerOutputBytesMax, max(8 << 20, self.memory.most / 8)) }

    /// Bytes of answers up to which a connection is read on. The fuller the memory, the fewer: so those who take much and read slowly wait
    /// first, and there is always room for others.
    var answerRoom: Int { min(self.limits.clientOutputPauseBytes, max(0, self.memory.left - self.coming.bytes) / 16) }
}
