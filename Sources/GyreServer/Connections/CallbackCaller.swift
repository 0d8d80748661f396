import GyreBase
import GyreMessages
import GyreNode

/// Sends requests to the node and passes the responses to closures instead of a connection. Confined to the shell's
/// loop.
final class CallbackCaller {
    /// A generic container would wrap a bare closure in a second one, which costs an allocation per request.
    private struct Callback {
        let run: (ClientResponse) -> Void
    }

    /// The ID in the `ConnectionTable`, by which responses are routed to this caller.
    let id: UInt64
    private unowned let shell: NodeShell
    private var waiting = RequestSlots<Callback>()

    init(id: UInt64, shell: NodeShell) {
        self.id = id
        self.shell = shell
    }

    /// Sends a request to the node. `then` is called once.
    func ask(
        _ request: ClientRequest, timeout: TimeSpan, trace: TraceContext? = nil,
        then: @escaping (ClientResponse) -> Void
    ) {
        let address = ReplyAddress(connection: self.id, request: self.waiting.insert(Callback(run: then)))
        if let trace {
            self.shell.deliver(.tracedClient(address, request, timeout: timeout, trace))
        } else {
            self.shell.deliver(.client(address, request, timeout: timeout))
        }
    }

    /// Sends a `NodeInput.readRound` to the node. `each` is called once for each name, with its position.
    func readRound(_ names: [ObjectName], each: @escaping (Int, ClientResponse) -> Void) {
        let gets = names.indices.map { place in
            let request = self.waiting.insert(Callback { each(place, $0) })
            return RoundGet(names[place], for: ReplyAddress(connection: self.id, request: request))
        }
        self.shell.deliver(.readRound(gets))
    }

    /// Sends a transaction request to the node. `then` is called once.
    func ask(_ request: TransactionRequest, then: @escaping (ClientResponse) -> Void) {
        let address = ReplyAddress(connection: self.id, request: self.waiting.insert(Callback(run: then)))
        self.shell.deliver(.transaction(address, request))
    }

    /// Passes the node's response to the closure that waits for it.
    func reply(_ response: ClientResponse, to request: UInt64) { self.waiting.take(request)?.run(response) }

    /// Fails all pending requests with a timeout, because the node will not answer them.
    func close() {
        for callback in self.waiting.takeAll() { callback.run(.failed(.timeout)) }
    }
}
