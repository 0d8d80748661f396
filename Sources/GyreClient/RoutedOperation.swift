import GyreBase
import GyreMessages
import NIOCore

/// One operation on its way through a `RoutedClient`. Completes exactly once; confined to the client's loop.
package final class RoutedOperation {
    let request: ClientRequest
    /// When it ends at the latest.
    private(set) var deadline: NIODeadline
    let isRead: Bool
    /// For a request without a key: the key whose owners are asked first.
    var routingName: ObjectName?
    var tried: [NodeLine] = []
    var hasRetried = false
    /// It is for one certain node, and no other will do.
    var isBound = false
    /// A node has it, and has not said yet what became of it.
    var isUnderWay = false
    /// How many times it was let wait because nodes were at a limit.
    var pauses = 0
    /// A node's word that too few replicas can be reached; says more than that the next node cannot be reached.
    var refusal: GyreError?
    /// A node that has answered that it is not a member.
    var nonMember: String?
    private let timeout: TimeAmount
    private var hasBegun = false
    private var completion: RoutedClient.Completion?

    /// Takes at most `timeout` from when it first has room, for which it waits at most until `deadline`.
    init(
        request: ClientRequest, deadline: NIODeadline, timeout: TimeAmount = .nanoseconds(.max),
        completion: @escaping RoutedClient.Completion
    ) {
        self.request = request
        self.deadline = deadline
        self.timeout = timeout
        self.completion = completion
        switch request {
        // A change of a bucket that is done twice is the same change.
        case .write, .admin(.bucketSet): self.isRead = false
        case .admin(.operate): self.isRead = false
        case .admin(.transact(let commit)): self.isRead = commit.writes.isEmpty
        // What operators ask does no more when it is asked twice.
        case .get, .list, .admin: self.isRead = true
        }
    }

    /// Whether the request changes the cluster, although it is retried like a read.
    private var isRepeatableChange: Bool {
        guard case .admin(let request) = self.request else { return false }
        switch request {
        case .clear, .repair, .repairCancel, .access(.change), .access(.setMode): return true
        case .ring(.join), .ring(.leave), .ring(.remove), .ring(.takePlace), .ring(.replicas): return true
        default: return false
        }
    }

    /// Whether it has completed; what still comes is of no interest.
    var isOver: Bool { self.completion == nil }

    /// It has room, and its time begins.
    func begin(at now: NIODeadline) {
        guard !self.hasBegun else { return }
        self.hasBegun = true
        self.deadline = min(self.deadline, now + self.timeout)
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

    /// Completes it now, whatever a node makes of it.
    package func cancel() { self.fail(.cancelled(mayHaveHappened: self.isUnderWay)) }
}
