package import NIOCore

/// A way out of a connection past its pipeline, for a handler that has flushed all that it wrote there. Confined to the connection's loop.
package protocol Outlet: AnyObject {
    /// Sends as many of the first bytes as can leave at once without overtaking any, and says how many. The rest is for the pipeline.
    func send(_ bytes: UnsafeRawBufferPointer) -> Int
    /// Whether it is certain that the socket has taken all that was written so far, either way.
    var isDrained: Bool { get }
}

extension ByteBuffer {
    /// Reads what `outlet` takes; true when nothing is left.
    package mutating func leave(through outlet: (any Outlet)?) -> Bool {
        guard let outlet else { return false }
        self.readWithUnsafeReadableBytes { outlet.send($0) }
        return self.readableBytes == 0
    }
}
