import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The received copies of records whose ballot is below a promise of this owner.
///
/// Storing such a copy could make its ballot appear accepted by a majority, although the promised ballot will drop it.
/// A *verification* therefore first reads the key under its lock, and the copy is merged together with a record that a
/// majority has accepted.
struct Verifications {
    /// The maximum number of concurrent verifications.
    static let runningMax = 64

    /// By tag, the merges that the disk may refuse because of a promise.
    var doubted: [UInt64: BallotMerge] = [:]
    /// The merges that the disk has refused. They still count as disk work, whose limit bounds this queue.
    var queue = CircularBuffer<(merge: BallotMerge, deadline: Instant)>()
    var running: [UInt64: BallotMerge] = [:]
}

extension Node {
    /// Inspects the disk's reply to a merge in `doubted`. If the record needs a verification, queues one and returns
    /// nil. Otherwise returns the outcome to report to the merge's source.
    mutating func outcomeAfterDoubt(_ tag: UInt64, _ outcome: StorageOutcome) -> StorageOutcome? {
        guard let merge = self.ballots.verifications.doubted.removeValue(forKey: tag),
            case .refused(.promised) = outcome
        else { return outcome }
        if case .outdated = merge.standing { return .refused(.prepared) }
        self.ballots.verifications.queue.append((merge, self.now.instant.advanced(by: Self.waitMost)))
        self.beginVerifications()
        return nil
    }

    /// Ends a verification whose locked read returned `record`. If that is only a journal's tail and its ballot differs
    /// from the copy's, the whole record is read first.
    mutating func finishVerification(_ index: Int, of copy: ByteBuffer, _ record: ByteBuffer) {
        guard Siblings.isTail(record), let cluster = self.locks[index].strict?.cluster,
            Siblings.ballot(of: cluster, in: record) != Siblings.ballot(of: cluster, in: copy)
        else { return self.endLock(index, .found(record: record)) }
        self.locks[index].readOptions.after = nil
        self.locks[index].rounds += 3
        self.chooseOthers(index, than: nil)
    }

    /// Resubmits a merge after its verification. `chosen` is the record that a majority has accepted, or nil on
    /// failure.
    mutating func onVerified(_ tag: UInt64, _ chosen: ByteBuffer?) {
        guard var merge = self.ballots.verifications.running.removeValue(forKey: tag) else { return }
        defer { self.beginVerifications() }
        guard let chosen else { return self.ballots.deferred.append(.storage(tag, .prepared)) }
        if Siblings.ballot(of: merge.cluster, in: chosen) == merge.ballot {
            merge.standing = .chosen
        } else {
            self.mergeRecord(chosen, of: merge.name, from: .verification)
            merge.standing = .outdated
        }
        self.submit(merge)
    }

    private mutating func beginVerifications() {
        while self.ballots.verifications.running.count < Verifications.runningMax,
            let (merge, deadline) = self.ballots.verifications.queue.popFirst()
        {
            let tag = merge.tag.rawValue
            guard self.now.instant < deadline, !self.isNoMember else {
                self.ballots.deferred.append(.storage(tag, .prepared))
                continue
            }
            self.counters.strictVerifications += 1
            self.ballots.verifications.running[tag] = merge
            let id = self.nextLocalRequest()
            self.beginBackgroundLock(.verify(merge.record), id, merge.name, .verification(tag), timeout: Self.waitMost)
        }
    }

    /// A request ID for a lock that the node takes for its own work.
    mutating func nextLocalRequest() -> RequestID {
        RequestID(client: self.me.rawValue, sequence: self.transactions.nextTag())
    }
}
