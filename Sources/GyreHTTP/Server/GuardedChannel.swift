import GyreServer
import GyreTLS
import HummingbirdCore
import Logging
import NIOCore

/// The connections of the listener, each behind a door that finds out whether it is encrypted.
struct GuardedChannel: ServerChildChannel {
    typealias Value = HTTP1Channel.Value

    let base: HTTP1Channel
    /// Makes the door; nil where nothing is encrypted.
    let makeDoor: (@Sendable () -> TLSDoor)?

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Value> {
        channel.eventLoop.makeCompletedFuture {
            try KeepAlive.begin(on: channel)
            if let makeDoor = self.makeDoor { try channel.pipeline.syncOperations.addHandler(makeDoor()) }
        }.flatMap { self.base.setup(channel: channel, logger: logger) }
    }

    func handle(value: Value, logger: Logger) async { await self.base.handle(value: value, logger: logger) }
}
