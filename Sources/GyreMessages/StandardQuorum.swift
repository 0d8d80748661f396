import GyreCausality
public import NIOCore

extension QuorumSize {
    /// The default R or W of a bucket on a node whose option has the value `setting`.
    ///
    /// The Redis databases and the segments of their lists ignore a value below a majority. Otherwise the options of one
    /// node would end strict mode for the whole cluster.
    public static func standard(_ setting: Int, in bucket: ByteBuffer, replicas: Int) -> Int {
        BucketName.isRedisDatabase(bucket) || bucket == SegmentID.bucket ? max(setting, replicas / 2 + 1) : setting
    }
}
