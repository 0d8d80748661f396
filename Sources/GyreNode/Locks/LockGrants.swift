import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The owner's side of locking an object for one node at a time (docs/internals/strict-keys.md#locks).
extension Node {
    /// Handles a peer's request to lock or release an object, or its answer to such a request from this node.
    mutating func onLockMessage(from node: NodeID, _ message: LockMessage) {
        switch message {
        case .acquire(let tag, let milliseconds, let name), .acquireAndRead(let tag, let milliseconds, let name):
            guard let grant = self.grant(tag, for: name, to: node, milliseconds: milliseconds) else { return }
            if case .acquireAndRead = message {
                guard self.locks.grants.take(grant, for: name) else { return self.send(node, .lock(.waits(tag: tag))) }
                return self.onFetch(from: node, tag, name, .digest)
            }
            let answer: LockMessage =
                switch self.admit(grant, for: name) {
                case .granted: .granted(tag: tag)
                case .waits: .waits(tag: tag)
                case .refused: .refused(tag: tag)
                }
            self.send(node, .lock(answer))
        case .release(let tag, let name): self.endGrant(tag, of: node, for: name)
        case .promise(let request):
            if case .wanted(let milliseconds) = request.grant {
                guard let grant = self.grant(request.tag, for: request.name, to: node, milliseconds: milliseconds)
                else { return }
                guard self.locks.grants.take(grant, for: request.name) else {
                    return self.send(node, .lock(.waits(tag: request.tag)))
                }
            }
            self.onPromise(from: node, request)
        case .withdraw(let tag, let name): self.withdrawGrant(tag, of: node, for: name)
        case .floor(let number): self.raiseBallotFloor(to: WriteBallot(number: number, proposer: .max))
        case .outbid(let tag, let counter):
            self.ballots.counter.observe(counter, at: self.now.instant)
            self.stopTimer(.read, tag, at: node)
            self.onOutbid(tag)
        case .waits(let tag): self.onLockAnswer(from: node, tag, .waits)
        case .granted(let tag): self.onLockAnswer(from: node, tag, .granted)
        case .refused(let tag): self.onLockAnswer(from: node, tag, .refused)
        case .renew(let tag, let round, let name):
            guard self.renewGrant(tag, of: node, for: name) else { return }
            self.send(node, .lock(.renewed(tag: tag, round: round)))
        case .renewed(let tag, let round): self.onRenewed(from: node, tag, round)
        }
    }

    /// Whether this node may grant a lock. Its disk must not be stalled. Unless the key is strict, any grants that the
    /// node forgot in a restart must also have expired.
    mutating func mayGrantLock(for name: ObjectName) -> Bool {
        !self.isStalled && (self.now.instant >= self.locks.from || self.usesBallots(in: name.bucket))
    }

    /// Builds the grant that a peer requests. If this node cannot grant locks now, sends a refusal and returns nil.
    private mutating func grant(_ tag: UInt64, for name: ObjectName, to node: NodeID, milliseconds: UInt32)
        -> LockGrantTable.LockGrant?
    {
        guard !self.draining, self.mayGrantLock(for: name) else {
            self.send(node, .lock(.refused(tag: tag)))
            return nil
        }
        let span = min(.milliseconds(Int64(milliseconds)), self.options.timeoutMost)
        return LockGrantTable.LockGrant(holder: node, tag: tag, until: self.now.instant.advanced(by: span))
    }

    /// Grants or queues a lock request.
    ///
    /// A repeated request is refused if the holder is connected but has been silent for a second. That holder may still
    /// write, so it keeps the lock for several seconds. A disconnected holder loses the lock soon, so requests wait for
    /// it.
    mutating func admit(_ grant: LockGrantTable.LockGrant, for name: ObjectName) -> LockGrantTable.Answer {
        let (answer, holder) = self.locks.grants.ask(grant, for: name)
        if holder != nil, let part = self.locks.grants.holder(of: name) {
            return part.isOverdue(at: self.now.instant) ? .refused : answer
        }
        guard let holder, holder != self.me, self.peers.connected.contains(holder),
            self.peers.quiet.look(at: holder, self.now.instant) >= LockOperation.lineInterval * 2
        else { return answer }
        return .refused
    }

    /// How long an owner keeps a grant for a holder that has gone silent.
    var leaseAtOwner: TimeSpan { self.options.lockLease + .milliseconds(200) }

    /// Extends a grant by another lease. Returns false if the grant has ended.
    mutating func renewGrant(_ tag: UInt64, of holder: NodeID, for name: ObjectName) -> Bool {
        let until = self.now.instant.advanced(by: self.leaseAtOwner)
        return self.locks.grants.renew(tag, of: holder, for: name, until: until)
    }

    /// Ends a grant, and passes the lock to the next request in the queue.
    mutating func endGrant(_ tag: UInt64, of holder: NodeID, for name: ObjectName) {
        let next = self.locks.grants.end(tag, of: holder, for: name)
        self.closePromise(of: name)
        if let next { self.grant(next) }
    }

    /// Ends the grants that have expired without being released.
    mutating func expireGrants() {
        guard !self.locks.grants.isEmpty else { return }
        let expired = self.locks.grants.expire(at: self.now.instant)
        for (name, _) in expired { self.closePromise(of: name) }
        for case (_, let next?) in expired { self.grant(next) }
    }

    private mutating func grant(_ grant: LockGrantTable.LockGrant) {
        if let part = grant.part {
            self.onGranted(part)
        } else if grant.holder == self.me {
            self.onLockAnswer(from: self.me, grant.tag, .granted)
        } else {
            self.send(grant.holder, .lock(.granted(tag: grant.tag)))
        }
    }
}
