import GyreBase
import GyreExecutor
import GyreMessages
import GyreNode
import GyreRedis

/// Passes each request to the node, the executor or the `QuestionTable`.
extension NodeShell {
    /// Passes an authorized request to the node, or answers it in the shell.
    func take(_ request: ClientRequest, for address: ReplyAddress, timeout: TimeSpan, trace: TraceContext? = nil) {
        guard case .admin(let admin) = request, self.answersItself(admin) else {
            self.redis.traffic.note(request)
            guard let trace else { return self.deliver(.client(address, request, timeout: timeout)) }
            return self.deliver(.tracedClient(address, request, timeout: timeout, trace))
        }
        self.ask(admin, timeout: timeout) { self.connections[address.connection]?.reply($0, to: address.request) }
    }

    /// Passes an authorized key operation to the executor.
    func perform(_ request: KeyOperationRequest, for address: ReplyAddress, timeout: TimeSpan, trace: TraceContext?) {
        self.redis.traffic.note(request.name, isWrite: true)
        self.redis.executor.perform(request, timeout: timeout, trace: trace) {
            self.connections[address.connection]?.reply($0, to: address.request)
        }
    }

    private func answersItself(_ request: AdminRequest) -> Bool {
        switch request {
        case .inquire, .status, .bucketSet, .ring(.replicas), .strictRedis: true
        case .relay(let node, _): node == self.identity.node
        default: false
        }
    }

    /// Sends an admin request to this process or its node, or with `relay` to any member. `then` is called once.
    func ask(_ request: AdminRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void) {
        switch request {
        case .relay(self.identity.node, let request): self.ask(request, timeout: timeout, then: then)
        case .inquire(let inquiry): QuestionTable.answer(inquiry, self, timeout: timeout, then: then)
        case .bucketSet, .ring(.replicas), .strictRedis:
            StrictnessGuard(self).pass(request, timeout: timeout, then: then)
        case .status:
            self.calls.ask(.admin(request), timeout: timeout) { response in
                guard case .status(let status) = response else { return then(response) }
                then(.status(ProcessStatus(self).completing(status)))
            }
        default: self.calls.ask(.admin(request), timeout: timeout, then: then)
        }
    }
}
