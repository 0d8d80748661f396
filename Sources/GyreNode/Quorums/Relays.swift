import GyreBase
import GyreMembership
import GyreMessages

/// Requests that a specific member must answer.
extension Node {
    /// Asks `node` on behalf of a client.
    mutating func relay(_ request: AdminRequest, to node: NodeID, _ target: ReplyTarget, timeout: TimeSpan) {
        guard node != self.me else { return self.onRequest(.admin(request), target, timeout: timeout) }
        guard self.isReachable(node), target.mayForward else {
            return self.answer(target, .failed(.unavailable(needed: 1, got: 0)))
        }
        self.pass(.admin(.relay(node, request)), to: node, target, timeout: timeout)
    }

    /// Forwards an idempotent request to `node`, and passes the response to `target`.
    mutating func pass(_ request: ClientRequest, to node: NodeID, _ target: ReplyTarget, timeout: TimeSpan) {
        let span = min(max(timeout, .milliseconds(1)), self.options.timeoutMost)
        let deadline = self.now.instant.advanced(by: span)
        let tag = self.forwards.insert(
            ForwardOperation(
                target: target, request: request, to: node, isSecond: true, started: self.now.instant,
                deadline: deadline, resendAt: self.now.halfWay(to: deadline), isWrite: false, needed: 1,
                generation: self.ringChange.generation))
        self.send(node, .forward(tag: tag, timeoutMilliseconds: UInt32(clamping: span.wholeMilliseconds), request))
    }
}
