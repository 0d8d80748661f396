import GyreCausality
import GyreMessages
import NIOCore

extension Node {
    /// Whether fallback nodes may replace the owners of this bucket's objects. Called for every request.
    ///
    /// A property of the bucket overrides `strict-redis`. The setting also covers the segments of long lists, because a
    /// list is only as consistent as its segments.
    mutating func allowsFallbacks(in bucket: ByteBuffer) -> Bool {
        let properties = self.buckets.table.properties(of: bucket)
        return self.allowsFallbacks(in: bucket, with: properties, isRedisStrict: self.strictness.isRedisStrict)
    }

    /// Whether a bucket would allow fallback nodes with these properties and this value of `strict-redis`.
    mutating func allowsFallbacks(in bucket: ByteBuffer, with properties: BucketProperties?, isRedisStrict: Bool)
        -> Bool
    {
        guard self.options.isSloppy else { return false }
        if let isSloppy = properties?.sloppy { return isSloppy }
        guard isRedisStrict else { return true }
        return !BucketName.isRedisDatabase(bucket) && bucket != SegmentID.bucket
    }
}
