import GyreWire
import NIOCore

/// Writes long frames in pieces, between which the loop polls its other connections. Confined to the loop.
///
/// A single write would encrypt the whole frame at once, and would block the loop for as long as the receiver keeps up.
/// All frames share one timer, because the loop polls its sockets only when no task is due. With one timer per frame,
/// some timer would always be due, and the loop would never poll.
final class PieceWriter {
    private struct Job {
        var rest: FrameParts
        let channel: any Channel
        let onPiece: (Int) -> Void
        let done: () -> Void
    }

    private static let pieceBytes = 1 << 20
    private static let pause = TimeAmount.microseconds(50)

    private let loop: any EventLoop
    /// The frames whose previous piece has been sent, in round-robin order. A connection has at most one.
    private var ready = CircularBuffer<Job>()
    private var isScheduled = false

    init(on loop: any EventLoop) { self.loop = loop }

    /// Writes `frame` in pieces and then calls `done`, unless the connection ends first. Until then, the caller must
    /// write nothing else to `channel`.
    func write(
        _ frame: FrameParts, to channel: any Channel, onPiece: @escaping (_ bytes: Int) -> Void,
        then done: @escaping () -> Void
    ) {
        self.enqueue(Job(rest: frame, channel: channel, onPiece: onPiece, done: done))
    }

    private func enqueue(_ job: Job) {
        self.ready.append(job)
        self.schedule()
    }

    private func schedule() {
        guard !self.isScheduled, !self.ready.isEmpty else { return }
        self.isScheduled = true
        self.loop.assumeIsolated().scheduleTask(in: Self.pause) {
            let job = self.ready.removeFirst()
            self.writePiece(of: job)
            self.isScheduled = false
            self.schedule()
        }
    }

    private func writePiece(of job: Job) {
        guard job.channel.isActive else { return }
        var job = job
        guard let piece = job.rest.nextPiece(bytesMax: Self.pieceBytes) else { return job.done() }
        job.onPiece(piece.readableBytes)
        let written: EventLoopFuture<Void> = job.channel.writeAndFlush(piece)
        written.assumeIsolated().whenSuccess { [job] in self.enqueue(job) }
    }
}
