import GyreServer
import GyreTLS
import HummingbirdCore
import Logging
import NIOCore

/// Sets up each connection of the listener, with a `TLSDoor` in front that detects whether the client uses TLS.
struct GuardedChannel: ServerChildChannel {
    typealias Value = HTTP1Channel.Value

    let base: HTTP1Channel
    /// Creates the `TLSDoor` handler. Nil if TLS is disabled.
    let makeDoor: (@Sendable () -> TLSDoor)?

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<Value> {
        channel.eventLoop.makeCompletedFuture {
            try KeepAlive.begin(on: channel)
            if let makeDoor = self.makeDoor { try channel.pipeline.syncOperations.addHandler(makeDoor()) }
        }.flatMap { self.base.setup(channel: channel, logger: logger) }
    }

    func handle(value: Value, logger: Logger) async {
        await withTaskExecutorPreference(LoopExecutor(value.channel.eventLoop)) {
            await self.base.handle(value: value, logger: logger)
        }
    }
}
