import GyreCausality
import GyreMessages
import NIOCore

extension Node {
    /// Whether other nodes stand in for owners of that bucket's objects. Every request asks this.
    ///
    /// A property of the bucket overrides `strict-redis`. The setting also covers the segments of long lists, because a list
    /// is only as consistent as its segments.
    mutating func allowsFallbacks(in bucket: ByteBuffer) -> Bool {
        guard self.options.isSloppy else { return false }
        if let isSloppy = self.buckets.table.properties(of: bucket)?.sloppy { return isSloppy }
        guard self.strictness.isRedisStrict else { return true }
        return !BucketName.isRedisDatabase(bucket) && bucket != SegmentID.bucket
    }
}
