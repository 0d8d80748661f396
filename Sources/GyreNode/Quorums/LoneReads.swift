package import GyreBase
import GyreCausality
package import GyreMessages
import GyreRing
package import NIOCore

/// A get that asks one replica, this one, needs no operation where the record is in memory: nobody is waited for, and nothing repaired.
extension Node {
    /// Whether a get in that bucket asks one replica unless it says otherwise.
    package mutating func readsOne(in bucket: ByteBuffer) -> Bool {
        let quorum = self.quorum
        guard let properties = self.buckets.table.properties(of: bucket) else { return quorum.reads == 1 }
        return quorum.sizes(properties.reads, properties.primaryReads, standard: quorum.reads)?.all == 1
    }

    /// What `step` would answer to a get with R = 1; nil where it has to be asked. `record` gives what the own store holds, if that is at hand.
    package mutating func readAlone(_ name: ObjectName, at now: Now, record: () -> ByteBuffer?) -> ClientResponse? {
        guard !self.isNoMember, !self.repairs.mustRebuild, !self.isLearningTime(at: now.instant),
            self.transactions.prepared.isEmpty || self.transactions.prepared[name] == nil,
            self.ring.owners(of: self.ring.partition(of: name.token)).slot(of: self.me) != nil, let record = record()
        else { return nil }
        // A write in progress may extend the TTL.
        if !self.locks.grants.isFree(name) || self.ballots.pendingWrites.contains(name),
            Siblings.earliestExpiry(of: record) != nil
        {
            return nil
        }
        self.counters.readsAnswered += 1
        return self.found(record, name, ReadOptions(headOnly: false), self.clocks.cluster.read(now).wall)
    }
}
