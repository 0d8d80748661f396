import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
package import NIOCore

/// Decides in which buckets siblings are merged by the `lww` merge rules (`Heads`), and prepares writes that are based
/// on a read (docs/internals/causality.md#merging).
extension Node {
    /// Whether the siblings in `bucket` are merged by the rules of `Heads` when they are read.
    package mutating func mergesByRules(in bucket: ByteBuffer) -> Bool {
        self.showsOne(in: bucket)
    }

    /// Whether `bucket` has `conflicts=lww`.
    mutating func showsOne(in bucket: ByteBuffer) -> Bool {
        Self.showsOne(in: bucket, with: self.buckets.table.properties(of: bucket))
    }

    /// Whether a bucket would have `conflicts=lww` with these properties.
    static func showsOne(in bucket: ByteBuffer, with properties: BucketProperties?) -> Bool {
        properties?.siblings ?? SiblingRule.standard(of: bucket) == .lastWriteWins
    }

    /// Prepares a write that is based on `record`, which was read at `time` and showed a value with the timestamp
    /// `latest`. The write supersedes everything that was read, even if its coordinator stores only part of that.
    mutating func prepared(_ write: WriteRequest, after record: ByteBuffer, at time: WallTime, latest: HybridTime?)
        -> WriteRequest
    {
        guard self.mergesByRules(in: write.name.bucket) || write.asPut.metadata.intent != nil else {
            guard case .put(var put) = write else { return write }
            put.time = put.time ?? HybridTime(afterReading: latest, at: self.now.wall)
            put.metadata = Counter.carrying(record, in: put.metadata, seen: put.seen, at: time)
            return .put(put)
        }
        let siblings = record.readableBytes == 0 ? nil : try? Siblings(encoded: record)
        return .put(
            write.prepared(
                after: siblings ?? Siblings(), readAt: time, now: self.now.wall,
                birth: self.clocks.cluster.date(at: self.now)))
    }
}
