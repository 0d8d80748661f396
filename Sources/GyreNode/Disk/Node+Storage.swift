import GyreBase
import GyreMessages
import GyreStorage
import NIOCore

/// How the node's requests reach the record cache or the disk, and how their replies reach the operations.
extension Node {
    /// Issues a storage request, or defers it if it must wait for a `SET` or a prepared transaction.
    @inline(__always)
    mutating func store(_ request: StorageRequest) {
        if self.ballots.sets.lockingCount > 0, self.waitsForSet(request) { return }
        if !self.transactions.prepared.isEmpty, self.waitsForTransaction(request) { return }
        self.issue(request)
    }

    /// Issues a storage request that need not wait. If the record cache answers it, the reply is handled at the end of
    /// this step, so the caller can still record that it expects one.
    @inline(__always)
    mutating func issue(_ request: StorageRequest) {
        if case .read(let tag, let name, let depth) = request, let read = self.readCache(name, depth) {
            self.cachedReplies.append(StorageReply(tag: tag, outcome: read.outcome))
        } else {
            self.effects.append(.store(request))
        }
    }

    /// Whether `store` may defer a read of this key.
    func mayDeferReads(of name: ObjectName) -> Bool {
        self.lockingSet(of: name) != nil
            || !self.transactions.prepared.isEmpty && self.transactions.prepared[name] != nil
    }

    /// Whether `store` may defer a read of any key in this bucket.
    mutating func mayDeferReads(in bucket: ByteBuffer) -> Bool {
        self.ballots.sets.lockingCount > 0 && self.usesBallots(in: bucket)
            || self.transactions.prepared.keys.contains { $0.bucket == bucket }
    }

    /// Handles a reply from storage, unless a backup holds it.
    mutating func onStorageUnlessHeld(_ reply: StorageReply) {
        if !self.cuts.deferIfHolding(reply) { self.onStorage(reply) }
    }

    mutating func onStorage(_ reply: StorageReply) {
        let tag = reply.tag.rawValue
        if reply.outcome.hasWritten {
            self.monitor.diskMovedAt = self.now.instant
            // A write that waits for the local disk finds this node silent, and no message of its own ends that.
            self.peers.quiet.forget(self.me)
            if tag != self.regions.keeping, tag != self.authors.leases.tag { self.dots.hasWritten = true }
        }
        if reply.outcome.hasStoredObject { self.identity.hasStoredObjects = true }
        if !self.ballots.pendingWrites.isEmpty, let write = self.ballots.pendingWrites.remove(tag) {
            self.onPendingWrite(write, reply.outcome)
        }
        if self.ballots.verifications.doubted.isEmpty {
            self.dispatchStorageReply(tag, reply.outcome)
        } else if let outcome = self.outcomeAfterDoubt(tag, reply.outcome) {
            self.dispatchStorageReply(tag, outcome)
        }
        if !self.transactions.awaited.isEmpty { self.noteStored(tag) }
    }
}
