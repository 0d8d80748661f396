public import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreStorage

extension Failure {
    static let fullVectorClock = Failure.badRequest(
        "the key's vector clock has reached its limit of \(VersionVector.actorsMax) entries; delete the key, and write it "
            + "again once its tombstone has been garbage-collected")
}

/// Limits the growth of a long causal context by delegating writes to an owner whose author ID is already in it.
extension Node {
    /// How long `gyre status` warns after a write to a key whose causal context has reached half of
    /// `VersionVector.actorsMax` entries.
    private static let longContextWarningSpan = TimeSpan.seconds(600)

    /// Whether another owner could coordinate the write instead of this node.
    func mayDelegate(_ write: WriteRequest, _ admission: Admission) -> Bool {
        guard !self.authors.isTakingBack, admission.replicas.owners.count > 1, admission.replicas.lists == nil else {
            return false
        }
        switch admission.target {
        case .client, .lock, .setQueue: return true
        case .peer: return write.isDelegable
        case .clear, .region, .survey, .verification, .query, .nobody: return false
        }
    }

    /// Whether a peer answers promptly, and could write without adding an entry to `context`.
    func isPreferredCoordinator(_ node: NodeID, for context: VersionVector) -> Bool {
        guard let author = self.membership.record(of: node)?.author else { return false }
        return context.counter(of: author) > 0 && self.isPrompt(node) && !self.peers.quiet.contains(node)
    }

    /// Continues a put that the local disk has refused because it would have extended `context`.
    mutating func delegate(_ put: PutOperation, context: VersionVector) {
        if self.queueForDelegation(put) { return }
        var owners = Array(put.replicas.owners)
        // Do not delegate back to the sender: it forwarded the write because it cannot coordinate it.
        if case .peer(let sender, _) = put.target { owners.removeAll { $0 == sender } }
        // Use only owners that granted the lock. At another, the write could wait for a transaction that waits for this
        // lock.
        if case .lock(let tag) = put.target, let index = self.locks.index(of: tag) {
            owners = Array(self.locks[index].owners)
        }
        let owner = self.coordinators(among: put.replicas, for: put.target, besides: nil).first {
            owners.contains($0) && self.isPreferredCoordinator($0, for: context)
        }
        guard let owner, put.followers.isEmpty else {
            for target in [put.target] + put.followers { self.takeBack(put.request, target, deadline: put.deadline) }
            return
        }
        self.forward(
            put.request, put.target, replicas: put.replicas, needed: UInt8(put.machine.needed), deadline: put.deadline,
            delegate: owner)
    }

    /// Coordinates a write locally, because no preferred owner has accepted its delegation.
    mutating func takeBack(_ request: ClientRequest, _ target: ReplyTarget, deadline: Instant) {
        self.authors.isTakingBack = true
        self.onRequest(request, target, timeout: deadline.since(self.now.instant))
        self.authors.isTakingBack = false
    }

    /// Records the length of a written context, so that `gyre status` can warn about long ones.
    mutating func noteLength(of context: VersionVector, in name: ObjectName) {
        let entries = context.entries.count
        guard entries >= VersionVector.actorsMax / 2,
            entries >= self.authors.longContext.entries || self.now.instant >= self.authors.longContext.until
        else { return }
        self.authors.longContext = (entries, name.copied, self.now.instant.advanced(by: Self.longContextWarningSpan))
    }

    /// The key whose long context `gyre status` warns about.
    public var longContextKey: ObjectName? {
        self.now.instant < self.authors.longContext.until ? self.authors.longContext.name : nil
    }

    var longContextStatus: NodeStatus.LongContext? {
        self.longContextKey.map {
            NodeStatus.LongContext(entries: UInt64(self.authors.longContext.entries), token: $0.token)
        }
    }
}
