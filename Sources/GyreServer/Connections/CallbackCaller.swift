import GyreBase
import GyreMessages
import GyreNode

/// Sends requests to the node and passes the responses to closures instead of a connection. Confined to the shell's
/// loop.
final class CallbackCaller {
    /// The ID in the `ConnectionTable`, by which responses are routed to this caller.
    let id: UInt64
    private unowned let shell: NodeShell
    private var waiting = RequestSlots<(ClientResponse) -> Void>()

    init(id: UInt64, shell: NodeShell) {
        self.id = id
        self.shell = shell
    }

    /// Sends a request to the node. `then` is called once.
    func ask(
        _ request: ClientRequest, timeout: TimeSpan, trace: TraceContext? = nil,
        then: @escaping (ClientResponse) -> Void
    ) {
        let address = ReplyAddress(connection: self.id, request: self.waiting.insert(then))
        if let trace {
            self.shell.deliver(.tracedClient(address, request, timeout: timeout, trace))
        } else {
            self.shell.deliver(.client(address, request, timeout: timeout))
        }
    }

    /// Sends a transaction request to the node. `then` is called once.
    func ask(_ request: TransactionRequest, then: @escaping (ClientResponse) -> Void) {
        self.shell.deliver(.transaction(ReplyAddress(connection: self.id, request: self.waiting.insert(then)), request))
    }

    /// Passes the node's response to the closure that waits for it.
    func reply(_ response: ClientResponse, to request: UInt64) { self.waiting.take(request)?(response) }

    /// Fails all pending requests with a timeout, because the node will not answer them.
    func close() {
        for then in self.waiting.takeAll() { then(.failed(.timeout)) }
    }
}
