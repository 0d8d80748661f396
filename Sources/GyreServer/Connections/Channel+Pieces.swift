import GyreWire
import NIOCore

extension Channel {
    /// Writes a long frame in pieces of 1 MiB, between which the loop serves other connections. One write would encrypt
    /// the whole frame at once, and would keep the loop for as long as the receiver keeps up.
    ///
    /// Must be called on the channel's loop. The caller must write nothing else until `done` is called, which does not happen
    /// if the connection ends first.
    func writeInPieces(_ frame: FrameParts, onPiece: @escaping (_ bytes: Int) -> Void, then done: @escaping () -> Void)
    {
        guard self.isActive else { return }
        var rest = frame
        guard let piece = rest.nextPiece(bytesMax: 1 << 20) else { return done() }
        onPiece(piece.readableBytes)
        let written: EventLoopFuture<Void> = self.writeAndFlush(piece)
        written.assumeIsolated().whenSuccess { [rest] in
            // The loop runs tasks that are due without polling its sockets in between, so the delay must not be zero.
            self.eventLoop.assumeIsolated().scheduleTask(in: .microseconds(50)) {
                self.writeInPieces(rest, onPiece: onPiece, then: done)
            }
        }
    }
}
