import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The digest that an owner has reported for a key.
struct ReplicaDigest {
    let node: NodeID
    let digest: UInt64
}

/// Why a key is locked, which determines what happens after it has been read.
enum LockPurpose {
    /// The client receives the value, and then writes the key or releases the lock. See `GetRequest.expectsWrite`.
    case readModifyWrite(expectsWrite: Bool)
    /// A put that needs the lock, because it has a condition or the key is strict.
    case write(PutRequest)
    /// A get of a strict key. `digests` are those that the owners reported before the lock was taken.
    case strictGet(digests: [ReplicaDigest])
    /// A read under the locks of a transaction. With `defersValidation`, only one of the locking owners is read, and
    /// the others compare their records at the commit.
    case transactionRead(Coordination, defersValidation: Bool, expectsWrite: Bool)
    /// Deletes a key for a flush, if the key predates the flush's cutoff. `listed` is what all owners have listed.
    case clear(Moment, listed: Siblings)
    /// Joins the siblings of a record that all owners agreed on in a tombstone round, if it is unchanged.
    case mergeSiblings(RecordDigest)
    /// Reads a strict key to find a record that a majority has accepted, with at least the given record's ballot (see
    /// `Verifications`).
    case verify(ByteBuffer)
    /// Closes the open promises of a strict key. The locked read alone does that, so nothing is written.
    case closePromises

    /// The put request if the purpose is `write`; otherwise nil.
    var put: PutRequest? { if case .write(let put) = self { put } else { nil } }

    var isWrite: Bool { if case .write = self { true } else { false } }

    var transaction: Coordination? {
        if case .transactionRead(let transaction, _, _) = self { transaction } else { nil }
    }

    var defersValidation: Bool { if case .transactionRead(_, let defers, _) = self { defers } else { false } }

    /// Whether a client has asked for the write. The node's own writes cause no notifications.
    var writesForClient: Bool {
        switch self {
        case .readModifyWrite, .write, .transactionRead: true
        case .strictGet, .clear, .mergeSiblings, .verify, .closePromises: false
        }
    }
}

extension Node {
    /// Locks a key for the node's own work.
    mutating func beginBackgroundLock(
        _ purpose: LockPurpose, _ id: RequestID, _ name: ObjectName, _ target: ReplyTarget, timeout: TimeSpan
    ) {
        let headOnly = if case .mergeSiblings = purpose { false } else { true }
        var get = GetRequest(name: name, headOnly: headOnly)
        if case .verify = purpose {
            // Use a majority. The bucket's R may require all owners, and a ring change would wait forever for a removed
            // one.
            get.reads = .quorum
            get.primaryReads = .one
        }
        self.beginLock(id, get, for: purpose, target, timeout: timeout)
    }

    /// Carries out the lock's purpose after the read. `response` is the result of the read.
    mutating func useLock(_ index: Int, _ response: ClientResponse) {
        switch self.locks[index].purpose {
        case .readModifyWrite: self.answer(self.locks[index].target, response)
        case .write(let put): self.writeIfConditionHolds(index, put, response)
        case .strictGet(let digests):
            self.counters.readsAnswered += 1
            self.repairAfterGet(index, digests: digests)
            self.endLock(index, response)
        case .transactionRead(let transaction, _, _):
            let isValid = self.noteRead(index, in: transaction)
            self.endLock(index, isValid ? response : .failed(.conflict))
        case .clear(let moment, let listed): self.clearLockedKey(index, listed, before: moment)
        case .mergeSiblings(let digest): self.mergeLockedSiblings(index, expecting: digest)
        case .closePromises: self.endLock(index, nil)
        case .verify: preconditionFailure("a verification ends with its read")
        }
    }

    private mutating func writeIfConditionHolds(_ index: Int, _ request: PutRequest, _ response: ClientResponse) {
        let target = self.locks[index].target
        var put = request
        if put.ifUnchanged {
            if case .failed = response { return self.endLock(index, response) }
            guard case .found(let record) = response, case .given(let given) = put.seen,
                let context = try? Siblings.context(of: record), given.descends(from: context)
            else {
                // The client's next read may ask other owners, and must see what this read has seen.
                self.repairStale(index)
                return self.endLock(index, .failed(.exists))
            }
            put.ifUnchanged = false
        }
        guard put.ifAbsent else { return self.writeLocked(index, .put(put), target) }
        guard case .notFound(let context) = response else {
            let isUndecided = response == .failed(.corrupt) || response == .failed(.clocksDisagree)
            return self.endLock(index, isUndecided ? response : .failed(.exists))
        }
        put.ifAbsent = false
        put.seen = .given(context)
        self.writeLocked(index, .put(put), target)
    }

    private mutating func clearLockedKey(_ index: Int, _ listed: Siblings, before moment: Moment) {
        let read = self.locks[index].read
        var siblings = (try? Siblings(encoded: read.record)) ?? Siblings()
        // If a fallback node counted toward a write, the owners that were read may all have missed it.
        if self.locks[index].strict == nil { siblings.merge(listed) }
        var context = siblings.context
        if self.showsOne(in: self.locks[index].name.bucket) {
            let heads = Heads(siblings.versions, at: read.at)
            // A missing key gets a delete marker too, because its delete may have missed its quorum.
            guard !heads.exists || heads.predates(moment) else {
                self.repairStale(index)
                return self.endLock(index, .notFound(context: siblings.context))
            }
        } else {
            context = moment.context(of: siblings)
        }
        let delete = DeleteRequest(id: self.locks[index].id, name: self.locks[index].name, seen: .given(context))
        self.writeLocked(index, .delete(delete), self.locks[index].target)
    }

    private mutating func mergeLockedSiblings(_ index: Int, expecting digest: RecordDigest) {
        let name = self.locks[index].name
        let read = self.locks[index].read
        let siblings = (try? Siblings(encoded: read.record)) ?? Siblings()
        guard self.mayJoin(siblings, in: name.bucket), RecordDigest(of: read.record, name: name) == digest,
            self.believesExpiries(of: siblings),
            let (metadata, value) = Heads(
                siblings.versions, at: read.at, keepsSiblings: !self.showsOne(in: name.bucket)
            )
            .settlement
        else { return self.endLock(index, nil) }
        var put = PutRequest(
            id: self.locks[index].id, name: name, seen: .given(siblings.context), value: value, metadata: metadata)
        // Use the earliest timestamp, because joining siblings is not a client's change of the key.
        put.time = .zero
        self.writeLocked(index, .put(put), self.locks[index].target)
    }
}
