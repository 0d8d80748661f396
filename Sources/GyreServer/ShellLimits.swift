package import GyreBase
package import GyreRedis
package import NIOCore

/// The limits that the shell enforces. Exceeding one causes a refusal, which is counted.
package struct ShellLimits: Sendable {
    /// The maximum number of client connections. Further clients get an error and are disconnected.
    package var connectionsMax = 10_000
    /// Additional connections that are reserved for peers.
    package var peerConnectionsMax = 1_024
    /// The maximum number of unanswered requests per client connection. At the limit, the connection stops reading
    /// requests.
    package var requestsInFlightMax = 1_024
    /// The maximum bytes of values in one connection's puts in flight. At the limit, the connection stops reading
    /// requests.
    package var requestBytesPause = 32 << 20
    /// The maximum bytes of values in all clients' puts in flight. Further puts are answered with `overloaded`.
    package var requestBytesMax = 512 << 20
    /// The memory budget for client requests, their intermediate results and their responses, in bytes
    /// (`MemoryBudget`).
    package var memoryMax = SystemMemory.share
    /// How long a client may leave its pending responses unread before it is disconnected. This is generous, because
    /// the client may still be processing one response, and the buffered output is bounded.
    package var clientStallTimeout = TimeSpan.seconds(60)
    /// A connection runs no more requests once its unread and expected responses reach this size.
    package var clientOutputPauseBytes = 4 << 20
    /// The maximum unsent bytes for one peer. Further messages are dropped, which the node detects by its timeouts.
    package var peerOutputBytesMax = 32 << 20
    /// The size limits of a Redis command. A client that exceeds them gets an error and is disconnected.
    package var resp = ParserLimits()
    /// How long a Redis client may leave a command unfinished without a further byte; then its connection is closed.
    package var respCommandTimeout = TimeSpan.seconds(30)
    /// If a Redis client's `InputBacklog` is full and it reads no reply for this long, the rest of its pipeline is
    /// refused.
    package var respBacklogTimeout = TimeSpan.seconds(2)
    /// How long the node keeps answering the pending commands of a Redis client that has closed its sending side.
    package var respFarewell = TimeSpan.seconds(60)
    /// The timeout of Redis commands. The Redis protocol does not carry one.
    package var respTimeout = TimeSpan.seconds(10)
    /// The timeout of each step of a read-modify-write command, during which its key is locked.
    package var respUpdateTimeout = TimeSpan.seconds(3)
    /// Whether Redis clients may run scripts.
    package var runsScripts = true
    /// How long a connection may take to complete its handshake.
    package var handshakeTimeout = TimeSpan.seconds(5)
    /// How long dialling may take.
    package var connectTimeout = TimeAmount.seconds(1)
    /// How long sent bytes may stay unacknowledged by a peer's machine before the connection counts as lost.
    package var peerSilenceMilliseconds = 5_000
    /// How long a graceful stop waits for the requests in flight.
    package var drainTimeout = TimeSpan.seconds(5)
    /// The interval at which the node records on disk that it is taking part in its cluster.
    package var presenceInterval = TimeSpan.seconds(60)
    /// How long a drained node stays up after its peers have confirmed the stop. Its last replies then reach clients and
    /// peers before their connections close, and the transactions in which it takes part can end.
    package var farewell = TimeSpan.milliseconds(100)
    /// The maximum log lines per second about refused connections and similar events. Further lines are only counted.
    package var noticesPerSecondMax = 5

    package init() {}
}
