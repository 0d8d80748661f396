import GyreMessages

/// Whoever asked the node something and is to be answered: one case for each kind of caller.
///
/// A closed list instead of a protocol, so that the native path stays free of existentials. Confined to the shell's loop.
enum Caller {
    /// A client or peer that speaks Gyre's own protocol.
    case native(InboundConnection)
    /// A client that speaks the Redis protocol.
    case resp(RedisConnection)
    /// Code of this process, like the HTTP server.
    case local(LocalCaller)
    /// Commands that come to their end whatever becomes of their client.
    case calls(CallbackCaller)

    /// Takes the answer to one request in.
    func reply(_ response: ClientResponse, to request: UInt64) {
        switch self {
        case .native(let connection): connection.reply(response, to: request)
        // Its commands ask through `calls`.
        case .resp: break
        case .local(let local): local.reply(response, to: request)
        case .calls(let calls): calls.reply(response, to: request)
        }
    }

    /// Writes what this turn produced.
    func flush() {
        switch self {
        case .native(let connection): connection.flush()
        case .resp(let connection): connection.flush()
        // Their answers are promises and closures, which are kept and called at once.
        case .local, .calls: break
        }
    }

    /// Ends it; what is to be written already still leaves.
    func close() {
        switch self {
        case .native(let connection): connection.close()
        case .resp(let connection): connection.close()
        case .local(let local): local.close()
        case .calls(let calls): calls.close()
        }
    }

    /// Whether it is a socket, which counts among the connections.
    var isConnection: Bool {
        switch self {
        case .native, .resp: true
        case .local, .calls: false
        }
    }
}
