import GyreBase
import GyreMessages
import NIOCore

/// An operation in progress in a `RoutedClient`. It completes exactly once, and is confined to the client's loop.
package final class RoutedOperation {
    let request: ClientRequest
    private(set) var deadline: NIODeadline
    let isRead: Bool
    /// For a request without a key: the key whose owners are asked first.
    var routingName: ObjectName?
    var tried: [NodeLine] = []
    var hasRetried = false
    /// Whether the operation is addressed to one specific node and must not be retried elsewhere.
    var isBound = false
    /// Whether the request has been sent and its response is outstanding.
    var isUnderWay = false
    /// The number of times that the operation has backed off.
    var pauses = 0
    /// The last refusal from a node, such as `unavailable`. It is reported in place of a later, less informative
    /// connection error.
    var refusal: GyreError?
    /// The name of a node that answered `notMember`, for the error message.
    var nonMember: String?
    private let timeout: TimeAmount
    private var hasBegun = false
    private var completion: RoutedClient.Completion?

    /// The operation may be queued until `deadline`. Its `timeout` starts when it first gets a connection.
    init(
        request: ClientRequest, deadline: NIODeadline, timeout: TimeAmount = .nanoseconds(.max),
        completion: @escaping RoutedClient.Completion
    ) {
        self.request = request
        self.deadline = deadline
        self.timeout = timeout
        self.completion = completion
        switch request {
        case .write, .admin(.operate): self.isRead = false
        case .admin(.inquire(let inquiry)): self.isRead = inquiry.effect != .singleChange
        case .admin(.transact(let commit)): self.isRead = commit.writes.isEmpty
        // The remaining administrative requests are idempotent, so they can be retried like reads.
        case .get, .list, .admin: self.isRead = true
        case .query(let query):
            self.isRead = true
            self.routingName = query.routingName
        }
    }

    /// Whether the request changes the cluster, although it is retried like a read.
    private var isRepeatableChange: Bool {
        guard case .admin(let request) = self.request.unrelayed else { return false }
        switch request {
        case .clear(let page): return !page.isSurvey
        case .inquire(let inquiry): return inquiry.effect == .repeatableChange
        default: return false
        }
    }

    /// Whether the operation has completed. Later responses are ignored.
    var isOver: Bool { self.completion == nil }

    /// Starts the timeout when the operation first gets a connection.
    func begin(at now: NIODeadline) {
        guard !self.hasBegun else { return }
        self.hasBegun = true
        self.deadline = min(self.deadline, now + self.timeout)
    }

    /// Extends the deadline by the time that the operation has waited for a login.
    func postpone(by delay: TimeAmount) {
        if self.deadline < .distantFuture - delay { self.deadline = self.deadline + delay }
    }

    func finish(_ result: Result<ClientResponse, GyreError>) {
        guard let completion = self.completion else { return }
        self.completion = nil
        completion(result)
    }

    func fail(_ error: GyreError) {
        var error = error
        if error.code == .noNodeReachable, let refusal = self.refusal { error = refusal }
        if error.code == .noNodeReachable, let node = self.nonMember {
            error = .membersUnreachable(
                "\(node) is still joining the cluster or is shutting down, and the other nodes could not be "
                    + "reached: \(error.message)")
        }
        if self.isRead, !self.isRepeatableChange { error.mayHaveHappened = false }
        self.finish(.failure(error))
    }

    /// Fails the operation immediately. A node may still execute the request.
    package func cancel() { self.fail(.cancelled(mayHaveHappened: self.isUnderWay)) }
}
