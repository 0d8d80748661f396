import GyreBase
import GyreMessages
import GyreNode

/// Requests whose answers go to closures, and so to nobody's connection. Confined to the shell's loop.
final class CallbackCaller {
    /// The number that answers carry.
    let id: UInt64
    private unowned let shell: NodeShell
    private var waiting = RequestSlots<(ClientResponse) -> Void>()

    init(id: UInt64, shell: NodeShell) {
        self.id = id
        self.shell = shell
    }

    /// Hands a request to the node; `then` is called once.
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

    /// The same about a transaction.
    func ask(_ request: TransactionRequest, then: @escaping (ClientResponse) -> Void) {
        self.shell.deliver(.transaction(ReplyAddress(connection: self.id, request: self.waiting.insert(then)), request))
    }

    /// The node has answered.
    func reply(_ response: ClientResponse, to request: UInt64) { self.waiting.take(request)?(response) }

    /// The node answers nobody any more.
    func close() {
        for then in self.waiting.takeAll() { then(.failed(.timeout)) }
    }
}
