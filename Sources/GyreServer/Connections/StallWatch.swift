import GyreBase
import NIOCore

/// Detects a stalled remote end, such as a client that reads no replies or does not finish its command.
///
/// It polls only while the connection is waiting, so active connections pay nothing. It counts polls instead of reading
/// a clock, so a delay of the event loop is not blamed on the client. Confined to the loop of its connection.
final class StallWatch {
    /// The number of polls without progress after which the remote end counts as stalled.
    private static let looksMax = 4

    /// Whether polling is in progress.
    private(set) var isLooking = false
    private var last: Int?
    private var looksInVain = 0

    /// Polls `progress` until it returns nil, which means that the wait is over. Calls `onStall` if the value of
    /// `progress` does not change for about `span`.
    func begin(
        on loop: any EventLoop, span: TimeSpan, progress: @escaping () -> Int?, onStall: @escaping () -> Void
    ) {
        guard !self.isLooking else { return }
        self.isLooking = true
        self.looksInVain = 0
        self.last = progress()
        let interval = TimeAmount.nanoseconds(span.nanoseconds / Int64(Self.looksMax))
        self.lookLater(loop, interval, progress, onStall)
    }

    private func lookLater(
        _ loop: any EventLoop, _ interval: TimeAmount, _ progress: @escaping () -> Int?, _ onStall: @escaping () -> Void
    ) {
        loop.assumeIsolated().scheduleTask(in: interval) { [weak self] in
            guard let self else { return }
            guard let now = progress() else {
                self.isLooking = false
                return
            }
            self.looksInVain = now == self.last ? self.looksInVain + 1 : 0
            self.last = now
            guard self.looksInVain < Self.looksMax else {
                self.isLooking = false
                return onStall()
            }
            self.lookLater(loop, interval, progress, onStall)
        }
    }
}

extension ChannelHandlerContext {
    /// The bytes that were written to the channel and that the socket has not accepted yet.
    var pendingBytes: Int { (try? self.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0 }
}
