import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Copies whose ballot is below a promise of this owner. A value inside the node.
///
/// Storing such a copy could make its ballot look chosen, although the promised one will drop it. So the key is read under
/// its lock first, and the copy is merged together with a record that a majority has accepted.
struct Verifications {
    /// The most verifications that run at the same time.
    static let runningMax = 64

    /// By tag, the merges that the disk may refuse because of a promise.
    var doubted: [UInt64: BallotMerge] = [:]
    /// The merges that it has refused. They keep their disk work, and so are limited like it.
    var queue = CircularBuffer<(merge: BallotMerge, deadline: Instant)>()
    var running: [UInt64: BallotMerge] = [:]
}

extension Node {
    /// Takes over the disk's reply to a doubted merge if the record needs a verification. Otherwise returns the outcome
    /// for the merge's source.
    mutating func outcomeAfterDoubt(_ tag: UInt64, _ outcome: StorageOutcome) -> StorageOutcome? {
        guard let merge = self.ballots.verifications.doubted.removeValue(forKey: tag),
            case .refused(.promised) = outcome
        else { return outcome }
        if case .outdated = merge.standing { return .refused(.prepared) }
        self.ballots.verifications.queue.append((merge, self.now.instant.advanced(by: Self.waitMost)))
        self.beginVerifications()
        return nil
    }

    /// The owners of the lock have `record`. Unless that has the ballot of the copy, this node needs all of it.
    mutating func finishVerification(_ index: Int, of copy: ByteBuffer, _ record: ByteBuffer) {
        guard Siblings.isTail(record), let cluster = self.locks[index].strict?.cluster,
            Siblings.ballot(of: cluster, in: record) != Siblings.ballot(of: cluster, in: copy)
        else { return self.endLock(index, .found(record: record)) }
        self.locks[index].readOptions.after = nil
        self.locks[index].rounds += 3
        self.chooseOthers(index, than: nil)
    }

    /// The locked read has ended, with a record that a majority has accepted or with nil.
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

    /// A name for a lock that no client has asked for.
    mutating func nextLocalRequest() -> RequestID {
        RequestID(client: self.me.rawValue, sequence: self.transactions.nextTag())
    }
}
