import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import NIOCore

/// Refuses configuration changes that would make a large collection read-only
/// (docs/internals/collections.md#large-collections).
///
/// The search for large collections ignores a member that does not answer in time. Other owners have its keys, and an
/// operator may need to lower a quorum precisely because nodes are down.
struct StrictnessGuard {
    private let shell: NodeShell

    init(_ shell: NodeShell) { self.shell = shell }

    /// How long a member may take to list its large collections.
    private static let searchTimeoutMax = TimeSpan.seconds(2)

    /// Passes a change of settings to the node, unless it would reduce the strictness of a bucket with a large
    /// collection.
    func pass(_ request: AdminRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void) {
        let buckets = self.shell.withNode { $0.bucketsWeakened(by: request) }
        guard !buckets.isEmpty else { return self.shell.calls.ask(.admin(request), timeout: timeout, then: then) }
        self.findLargeCollections(timeout: min(timeout / 2, Self.searchTimeoutMax)) { names in
            guard let name = names.first(where: { buckets.contains($0.bucket) }) else {
                return self.shell.calls.ask(.admin(request), timeout: timeout, then: then)
            }
            then(.failed(Node.refusal(of: request, toWeakenBucketOf: name)))
        }
    }

    /// Searches the cluster for a large collection, and reports the result to the check that precedes the first region
    /// link.
    func findLargeCollections(forLink connection: UInt64) {
        self.findLargeCollections(timeout: Self.searchTimeoutMax) { names in
            self.shell.withNode { $0.noteLargeCollection(names.first, forLink: connection) }
        }
    }

    /// Asks all members for their large collections. A member that does not respond is ignored, because the other
    /// owners have copies of its keys.
    private func findLargeCollections(timeout: TimeSpan, then: @escaping ([ObjectName]) -> Void) {
        let question = LargestKeysQuestion(count: LargestKeysQuestion.countMax, onlyLargeCollections: true)
        guard let request = try? question.request else { preconditionFailure("a fixed question cannot be encoded") }
        let me = self.shell.identity.node
        let nodes = [me] + self.shell.members.filter { $0.state != .removed && $0.node != me }.map(\.node)
        var names: Set<ObjectName> = []
        var awaitedCount = nodes.count
        for node in nodes {
            self.shell.ask(.relay(node, request), timeout: timeout) { response in
                let keys = (try? LargestKeysQuestion.answer(in: response))?.keys ?? []
                for key in keys where key.isLargeCollection {
                    let name = try? ObjectName(bucket: ByteBuffer(bytes: key.bucket), key: ByteBuffer(bytes: key.key))
                    if let name { names.insert(name) }
                }
                awaitedCount -= 1
                if awaitedCount == 0 { then(names.sorted()) }
            }
        }
    }
}
