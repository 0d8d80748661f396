import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Reading a key of a transaction from its holders. The read is a `LockOperation` that uses the transaction's locks.
extension Node {
    /// A record larger than this is kept without its values until the commit.
    private static let keptBytesMax = 1_024

    mutating func read(_ get: GetRequest, in coordination: Coordination, _ target: ReplyTarget) {
        guard coordination.phase == .locked, let place = coordination.place(of: get.name) else {
            return self.answer(target, .failed(.conflict))
        }
        let id = RequestID(client: coordination.id.number, sequence: self.transactions.nextTag())
        let needs = self.needed(by: get) ?? (self.quorum.reads, 0)
        let strict = self.strictLock(in: get.name.bucket, isFirm: false)
        var readers = Array(coordination.keys[place].replicas.owners)
        readers.removeAll { coordination.holder($0) == nil }
        if readers.count < needs.all, self.includeSlowOwners(after: coordination) {
            self.abort(coordination, .conflict)
            return self.answer(target, .failed(.conflict))
        }
        readers = self.slowestLast(readers)
        if let localIndex = readers.firstIndex(of: self.me) { readers.swapAt(0, localIndex) }
        let defersValidation =
            strict != nil && self.mayDeferValidation(ofKeyAt: place, in: coordination, reads: needs.all)
        if defersValidation { readers.removeLast(readers.count - 1) }
        var operation = LockOperation(
            id: id, name: get.name, target: target,
            purpose: .transactionRead(
                coordination, defersValidation: defersValidation, expectsWrite: coordination.defersValidation),
            readOptions: ReadOptions(headOnly: get.headOnly, journal: get.journal), waits: false,
            reads: get.reads, primaryReads: get.primaryReads, began: self.now.instant,
            deadline: self.now.instant.advanced(by: Self.waitMost), trace: nil)
        operation.needs = defersValidation ? (all: 1, primaries: 0) : needs
        operation.strict = strict
        operation.replicas.choose(readers)
        self.readLocked(self.locks.place(operation))
    }

    /// Whether to stop waiting for a holder's answer to a read.
    mutating func passesBy(_ node: NodeID, reading index: Int, in coordination: Coordination) -> Bool {
        let now = self.now.instant
        guard coordination.holder(node) != nil, self.peers.quiet.silence(of: node, at: now) < QuietPeers.most else {
            return true
        }
        // Only this holder is read. If it is skipped, another attempt reads the other holders.
        if self.locks[index].purpose.defersValidation {
            if self.stopsWaiting(for: node, in: coordination) { return true }
            return self.locks[index].hasWaited(TransactionState.silenceMost, at: now)
                && coordination.isCarried { $0 != node && coordination.holder($0) != nil }
        }
        if self.locks[index].shortage == nil, self.stopsWaiting(for: node, in: coordination) { return true }
        guard self.locks[index].hasWaited(TransactionState.silenceMost, at: now), self.locks[index].shortage == nil,
            self.locks[index].replicas.waiting.count * 2 < self.locks[index].replicas.readers.count
        else { return false }
        return coordination.isCarried { $0 != node && coordination.holder($0) != nil }
    }

    /// Drops the holders that did not answer the read, because their votes would not confirm what was read. Returns
    /// false if the transaction cannot continue without them.
    mutating func keepReaders(_ index: Int, in coordination: Coordination) -> Bool {
        let replicas = self.locks[index].replicas
        for node in replicas.readers where !replicas.hasRead(node) {
            self.passBy(node, in: coordination)
        }
        if self.locks[index].purpose.defersValidation, coordination.holder(self.locks[index].replicas.readers[0]) == nil
        {
            return false
        }
        return coordination.phase == .locked
    }

    /// Saves the result of a read, from which the commit builds the new record. Returns false if an earlier read of the
    /// key can no longer be validated.
    mutating func noteRead(_ index: Int, in coordination: Coordination) -> Bool {
        let name = self.locks[index].name
        guard let place = coordination.place(of: name) else { return true }
        var record = self.locks[index].read.record
        if let earlier = coordination.keys[place].deferredRead,
            earlier.digest != DeferredRead.digest(of: record, name: name)
        {
            return false
        }
        coordination.keys[place].deferredRead = nil
        if self.locks[index].purpose.defersValidation, let ballot = self.locks[index].strict?.ballot {
            coordination.keys[place].deferredRead = DeferredRead(
                reader: self.locks[index].replicas.readers[0], digest: DeferredRead.digest(of: record, name: name),
                ballot: ballot)
        }
        // A hash is read a second time for its field expiries, and that read returns only a tail. Keep the whole
        // journal from the first read, because a delete needs the values of the numeric fields.
        if Siblings.isTail(record), let earlier = coordination.keys[place].read?.record,
            Siblings(journal: earlier)?.versions.first.map({ $0.mayHaveNumbers && $0.bytesMissing == 0 }) ?? false,
            RecordDigest(of: earlier, name: name) == RecordDigest(of: record, name: name)
        {
            record = earlier
        }
        if record.readableBytes > Self.keptBytesMax, let siblings = try? Siblings(encoded: record),
            !siblings.versions.contains(where: \.mayHaveNumbers)
        {
            let versions = zip(siblings.versions, siblings.withoutValues().versions).map {
                Counter.number($0.value) == nil ? $1 : $0
            }
            record = siblings.with(versions: versions).encoded
        }
        coordination.keys[place].read = (record, self.locks[index].read.at)
        coordination.keys[place].hasOpenPromise = self.locks[index].strict?.leavesPromiseOpen ?? false
        coordination.keys[place].proposal = self.locks[index].strict.flatMap { strict in
            strict.ballot.map { WriteProposal(cluster: strict.cluster, ballot: $0.second, isPlainSet: false) }
        }
        return true
    }
}
