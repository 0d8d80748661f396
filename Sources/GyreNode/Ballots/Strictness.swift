import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
public import NIOCore

/// Which requests use ballots, and how they enter the protocol (docs/internals/strict-keys.md).
extension Node {
    /// Whether this node runs the requests of a bucket by the protocol of strict keys.
    public mutating func usesBallots(in bucket: ByteBuffer) -> Bool {
        let properties = self.buckets.table.properties(of: bucket)
        return self.usesBallots(in: bucket, with: properties, isRedisStrict: self.strictness.isRedisStrict)
    }

    /// Whether a bucket would use ballots with these properties and this value of `strict-redis`.
    mutating func usesBallots(in bucket: ByteBuffer, with properties: BucketProperties?, isRedisStrict: Bool) -> Bool {
        self.clusterID != nil && self.isConfiguredStrict(bucket, with: properties, isRedisStrict: isRedisStrict)
    }

    /// Whether these properties and this value of `strict-redis` make a bucket strict, once the cluster has an ID.
    mutating func isConfiguredStrict(_ bucket: ByteBuffer, with properties: BucketProperties?, isRedisStrict: Bool)
        -> Bool
    {
        guard Self.showsOne(in: bucket, with: properties),
            self.quorum.forBucket(bucket).hasMajorities(with: properties)
        else { return false }
        return !self.allowsFallbacks(in: bucket, with: properties, isRedisStrict: isRedisStrict)
            || self.isStrictUntilAdoption && BucketName.isRedisDatabase(bucket)
    }

    /// Refuses a write that would break the guarantee on which the other clients of a strict bucket rely.
    mutating func refusal(ofWeak write: WriteRequest, needed: Needed) -> Failure? {
        let majority = self.quorum.majority
        guard needed.ofRead < majority, self.options.refusesWeakWrites, self.usesBallots(in: write.name.bucket) else {
            return nil
        }
        return .badRequest("the bucket is strict, so W must be at least \(majority); nothing was changed")
    }

    /// Whether a request with this R or W is linearizable.
    mutating func isStrict(_ needed: Needed, in bucket: ByteBuffer) -> Bool {
        needed.ofRead >= self.quorum.majority && self.usesBallots(in: bucket)
    }

    /// Handles a write that has a ballot or needs one. Returns false for any other write.
    mutating func writesStrictly(_ write: WriteRequest, _ route: Route) -> Bool {
        if let proposal = write.proposal {
            self.route(write, under: proposal, route)
            return true
        }
        switch route.target {
        // The node that received the request has decided that it needs no ballot.
        case .lock, .peer: return false
        case .client, .clear, .region, .survey, .setQueue, .verification, .query, .nobody: break
        }
        // A blind delete changes nothing.
        if case .delete(let delete) = write, delete.seen == .blind { return false }
        guard self.isStrict(route.needed, in: write.name.bucket) else { return false }
        if self.waitsForTime(.write(write), route.target, deadline: route.deadline) { return true }
        if write.isPlainSet {
            self.beginSet(write, route)
        } else {
            self.writeUnderLock(write, route.target, deadline: route.deadline)
        }
        return true
    }

    /// Locks the key of a write that came without a lock, and then does the write.
    mutating func writeUnderLock(_ write: WriteRequest, _ target: ReplyTarget, deadline: Instant) {
        self.beginLock(
            write.id, GetRequest(name: write.name, headOnly: true), for: .write(write.asPut), target,
            timeout: deadline.since(self.now.instant))
    }

    /// Coordinates or forwards a write that has its ballot. The first owner to store it must hold its lock.
    private mutating func route(_ write: WriteRequest, under proposal: WriteProposal, _ route: Route) {
        // Repeat an earlier refusal for a duplicate, because the sender may have used the ballot at another owner
        // since.
        if case .peer(let node, let tag) = route.target,
            self.answerAgain(RequestID(client: node.rawValue, sequence: tag), route.target)
        {
            return
        }
        var route = route
        route.isStrict = true
        route.proposal = proposal
        switch route.target {
        case .lock:
            route.mayCoordinate = self.hasPromised(proposal.ballot, for: write.name)
        case .peer, .setQueue:
            guard self.wouldCoordinate(write) else { break }
            let isAllowed =
                proposal.isPlainSet
                ? self.admitsSet(of: write.name, under: proposal.ballot, needed: route.needed)
                : self.hasPromised(proposal.ballot, for: write.name)
            guard isAllowed else { return self.answer(route.target, .failed(.conflict)) }
        case .client, .clear, .region, .survey, .verification, .query, .nobody:
            return self.answer(route.target, .failed(.badRequest("only a node can give a write its ballot")))
        }
        self.dispatch(.write(write), write.name, route)
    }

    /// Remembers that a forwarded request was refused without any effect.
    mutating func noteRefusal(_ failure: Failure, ofForward tag: UInt64, from node: NodeID) {
        let id = RequestID(client: node.rawValue, sequence: tag)
        guard !failure.mayHaveEffect, self.requestLog[id] == nil else { return }
        self.requestLog.finish(id, .failed(failure), at: self.now.instant)
    }
}
