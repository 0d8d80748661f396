public import GyreBase
import GyreCausality
public import GyreMessages
import GyreRing
public import NIOCore

/// The fast path for a get with R = 1 whose record is in this node's memory. It needs no `GetOperation`, because it
/// does not wait for or repair any replica.
extension Node {
    /// Whether gets in `bucket` use R = 1 by default.
    public mutating func readsOne(in bucket: ByteBuffer) -> Bool {
        let quorum = self.quorum.forBucket(bucket)
        guard let properties = self.buckets.table.properties(of: bucket) else { return quorum.reads == 1 }
        return quorum.sizes(properties.reads, properties.primaryReads, standard: quorum.reads)?.all == 1
    }

    /// Returns the response to a get with R = 1, or nil if the get must take the normal path through `Node.step`. The
    /// closure `record` returns the local record if it is available in memory.
    public mutating func readAlone(_ name: ObjectName, at now: Now, record: () -> ByteBuffer?) -> ClientResponse? {
        guard !self.isNoMember, !self.repairs.mustRebuild, !self.isInGap(name.token),
            !self.isLearningTime(at: now.instant), !self.isCatchingUp(self.me),
            self.transactions.prepared.isEmpty || self.transactions.prepared[name] == nil,
            self.ring.owners(of: self.ring.partition(of: name.token)).slot(of: self.me) != nil, let record = record()
        else { return nil }
        // If the key has a TTL, use the normal path, because a write in progress may extend the TTL.
        if !self.locks.grants.isFree(name) || self.ballots.pendingWrites.contains(name),
            Siblings.earliestExpiry(of: record) != nil
        {
            return nil
        }
        self.counters.readsAnswered += 1
        return self.found(record, name, ReadOptions(headOnly: false), self.clocks.cluster.read(now).wall)
    }
}
