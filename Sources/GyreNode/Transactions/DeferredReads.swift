import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// A read of a strict key from one holder. The other holders compare their records with it before they vote.
struct DeferredRead {
    let reader: NodeID
    /// The digest of the record that was read; 0 if the reader has no record.
    let digest: UInt64
    let ballot: WriteBallot

    static func digest(of record: ByteBuffer, name: ObjectName) -> UInt64 {
        record.readableBytes == 0 ? 0 : RecordDigest(of: record, name: name).rawValue
    }
}

/// The coordinator's side of reads that are validated at the commit (docs/internals/transactions.md).
extension Node {
    /// The maximum number of keys that are remembered as differing between their owners.
    private static let differingKeysMax = 2 * TransactionLimits.keysMax

    /// Whether this read of a strict key may ask only one holder.
    mutating func mayDeferValidation(ofKeyAt place: Int, in coordination: Coordination, reads: Int) -> Bool {
        let key = coordination.keys[place]
        guard coordination.defersValidation else { return false }
        // Not during a ring change, when a new owner may lack the record, nor if R exceeds the majority that votes.
        guard key.replicas.lists == nil, reads <= key.quorums.read.majority else { return false }
        guard key.read == nil else { return key.deferredRead != nil }
        // A key that is known to differ must be read from all holders, because only that repairs them.
        return self.transactions.differingKeys.isEmpty || self.transactions.differingKeys.remove(key.name) == nil
    }

    /// The reads that a holder must compare with its own records before it votes.
    func readsToValidate(at holder: Coordination.Holder, in coordination: Coordination) -> [VoteRequest.Read] {
        var reads: [VoteRequest.Read] = []
        for (position, place) in holder.places.enumerated() {
            guard let read = coordination.keys[place].deferredRead, read.reader != holder.node else { continue }
            reads.append(VoteRequest.Read(position: UInt32(position), digest: read.digest, ballot: read.ballot))
        }
        return reads
    }

    /// Records that a holder's records differ from those that were read. The next transaction on its keys reads all
    /// holders.
    mutating func noteDifference(at holder: Coordination.Holder, in coordination: Coordination) {
        if self.transactions.differingKeys.count + holder.places.count > Self.differingKeysMax {
            self.transactions.differingKeys = []
        }
        for place in holder.places where coordination.keys[place].deferredRead != nil {
            self.transactions.differingKeys.insert(coordination.keys[place].name.copied)
        }
    }

    // MARK: - Read-only transactions

    /// Asks the holders to compare their records. They store no prepared entry, so their locks may end right afterward.
    mutating func validateReads(of coordination: Coordination) {
        coordination.isValidating = true
        for holder in coordination.holders {
            let reads = self.readsToValidate(at: holder, in: coordination)
            holder.isValidated = reads.isEmpty
            guard !reads.isEmpty else { continue }
            self.ask(holder, coordination, .vote(VoteRequest(grant: holder.grant ?? 0, reads: reads, preparation: nil)))
        }
        self.checkLocksIfValidated(coordination)
    }

    /// Handles a holder's confirmation that its records matched those that were read, while its locks stood.
    mutating func onValidated(_ coordination: Coordination, from node: NodeID) {
        guard coordination.phase == .voting, coordination.parties == nil, let holder = coordination.holder(node),
            !holder.isValidated
        else {
            return
        }
        holder.isValidated = true
        holder.question = nil
        guard coordination.isValidating else { return self.ask(holder, coordination, .check(grant: holder.grant ?? 0)) }
        // This node has held its locks since the reads, so it also held them when `node` compared its records.
        if self.holdsValidatedLocks(of: coordination), coordination.isCarried(by: { $0 == node || $0 == self.me }) {
            self.releaseGrants(coordination)
            return self.end(coordination, .transacted)
        }
        self.checkLocksIfValidated(coordination)
    }

    private func holdsValidatedLocks(of coordination: Coordination) -> Bool {
        guard let holder = coordination.holder(self.me), holder.isValidated,
            let part = self.transactions.parts[coordination.id]
        else {
            return false
        }
        return part.phase == .locking && part.grant == holder.grant
    }

    /// Once enough holders have compared their records, asks them whether they still have their locks. They compare at
    /// different moments, and this second round shows that all locks were held at one moment.
    private mutating func checkLocksIfValidated(_ coordination: Coordination) {
        guard coordination.isCarried(by: { coordination.holder($0)?.isValidated ?? false }) else { return }
        coordination.isValidating = false
        for holder in coordination.holders where holder.isValidated {
            self.ask(holder, coordination, .check(grant: holder.grant ?? 0))
        }
    }
}
