package import NIOCore

/// Sends bytes on a connection, bypassing its pipeline. The caller must have flushed all its earlier writes to the
/// pipeline. Confined to the connection's loop.
package protocol Outlet: AnyObject {
    /// Sends as many leading bytes as possible without blocking or overtaking earlier output, and returns their number.
    /// The caller must write the rest to the pipeline.
    func send(_ bytes: UnsafeRawBufferPointer) -> Int
    /// Whether the socket has certainly accepted all output so far, from both the outlet and the pipeline.
    var isDrained: Bool { get }
}

extension ByteBuffer {
    /// Sends the readable bytes through `outlet`, and consumes those that were sent. Returns true if none remain.
    package mutating func leave(through outlet: (any Outlet)?) -> Bool {
        guard let outlet else { return false }
        self.readWithUnsafeReadableBytes { outlet.send($0) }
        return self.readableBytes == 0
    }
}
