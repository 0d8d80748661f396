public import GyreBase
public import GyreMessages
import GyreRing
import GyreStorage
public import NIOCore

/// A get with R = 1 is a read round without a partner. It has no effects, so its caller needs no step of the node.
extension Node {
    /// Whether gets in `bucket` use R = 1 by default.
    public mutating func readsOne(in bucket: ByteBuffer) -> Bool {
        let quorum = self.quorum.forBucket(bucket)
        guard let properties = self.buckets.table.properties(of: bucket) else { return quorum.reads == 1 }
        return quorum.sizes(properties.reads, properties.primaryReads, standard: quorum.reads)?.all == 1
    }

    /// Returns the response to a get with R = 1, or nil if the get must go through `Node.step`.
    public mutating func readAlone(_ name: ObjectName, at now: Now) -> ClientResponse? {
        self.now = self.clocks.cluster.read(now)
        guard !self.isNoMember, self.mayReadInRounds, !self.mayAnyBeCatchingUp,
            self.ring.owners(of: self.ring.partition(of: name.token)).contains(self.me),
            let entry = self.look(at: name, for: .nobody),
            // The caller of a step can throttle large responses.
            entry.record.readableBytes <= ObjectRecord.largeBytes
        else { return nil }
        return self.responseIfCurrent(entry.record, in: name.bucket)
    }
}
