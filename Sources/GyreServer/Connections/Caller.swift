import GyreMessages

/// The sender of requests to the node, which receives the responses. Confined to the shell's loop.
///
/// It is an enum instead of a protocol, so that requests in Gyre's own protocol avoid the cost of existentials.
enum Caller {
    /// A client or peer that speaks Gyre's own protocol.
    case native(InboundConnection)
    /// A client that speaks the Redis protocol.
    case resp(RedisConnection)
    /// Code in this process, such as the HTTP server.
    case local(LocalCaller)
    /// Commands that run to completion even if their client disconnects.
    case calls(CallbackCaller)

    /// Delivers the response to one request.
    func reply(_ response: ClientResponse, to request: UInt64) {
        switch self {
        case .native(let connection): connection.reply(response, to: request)
        // Nothing to deliver: Redis commands send requests through a `CallbackCaller`, which gets the responses.
        case .resp: break
        case .local(let local): local.reply(response, to: request)
        case .calls(let calls): calls.reply(response, to: request)
        }
    }

    /// Writes the output of this turn of the event loop.
    func flush() {
        switch self {
        case .native(let connection): connection.flush()
        case .resp(let connection): connection.flush()
        // These buffer no output, because their promises and closures are completed immediately.
        case .local, .calls: break
        }
    }

    /// Closes the caller. Output that is already buffered is still written.
    func close() {
        switch self {
        case .native(let connection): connection.close()
        case .resp(let connection): connection.close()
        case .local(let local): local.close()
        case .calls(let calls): calls.close()
        }
    }

    /// Whether the caller has a socket, and so counts as a connection.
    var isConnection: Bool {
        switch self {
        case .native, .resp: true
        case .local, .calls: false
        }
    }
}
