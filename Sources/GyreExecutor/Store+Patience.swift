public import GyreBase
public import GyreMessages

/// Waiting for a large transaction, which keeps its keys locked for longer than a request's timeout.
extension Store {
    /// Whether a large transaction holds locks on this node, or did a moment ago.
    var hasLargeTransaction: Bool { self.sawLargeTransaction(within: .seconds(1)) }

    private func sawLargeTransaction(within span: TimeSpan) -> Bool {
        self.lastLargeTransaction.map { self.instant.since($0) < span } ?? false
    }

    /// Whether to repeat a request that has failed without effect, because it may have timed out behind a large
    /// transaction. Each attempt waits for about three seconds, so a request fails after about a minute.
    ///
    /// The transaction may have continued on other owners without this node, so a request that `wasQueued` for a lock
    /// keeps waiting once it has begun to.
    func mayWaitAgain(since began: Instant, repeats: Int, wasQueued: Bool) -> Bool {
        guard repeats < 20, self.instant.since(began) >= Execution.slowFailure else { return false }
        return wasQueued && repeats > 0 || self.sawLargeTransaction(within: .seconds(15))
    }

    /// Whether to repeat a read, or a write for which the caller holds no lock, after this response.
    public func mayRepeat(_ request: ClientRequest, after response: ClientResponse, since began: Instant, repeats: Int)
        -> Bool
    {
        let wasQueued: Bool
        switch response {
        case .failed(.lockTimeout): wasQueued = true
        case .failed(.unavailable): wasQueued = false
        default: return false
        }
        // In available mode, a later `SET` of the same key may be in flight, and must stay the last one.
        if case .write(let write) = request, !self.usesBallots(in: write.name.bucket) { return false }
        return self.mayWaitAgain(since: began, repeats: repeats, wasQueued: wasQueued)
    }

    /// Sends a request, and repeats it while `mayRepeat`.
    public func askPatiently(
        _ request: ClientRequest, timeout: TimeSpan, repeats: Int = 0, then: @escaping (ClientResponse) -> Void
    ) {
        let began = self.instant
        self.ask(request, timeout: timeout) { [unowned self] response in
            guard self.mayRepeat(request, after: response, since: began, repeats: repeats) else {
                return then(response)
            }
            self.askPatiently(request, timeout: timeout, repeats: repeats + 1, then: then)
        }
    }
}

extension Execution {
    /// Handles a transaction's timeout in the queue for a lock.
    func onLockTimeout() {
        guard self.executor.store.mayWaitAgain(since: self.forwardAt, repeats: self.lockTimeouts, wasQueued: true)
        else {
            return self.end(.busy)
        }
        self.lockTimeouts += 1
        self.beginAgain()
    }
}
