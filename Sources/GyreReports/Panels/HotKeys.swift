package import GyreAdmin

/// The most requested keys of the last few seconds, across all nodes.
package struct HotKeys: Sendable {
    /// The statistics of one key, summed over all nodes.
    package struct Key: Sendable {
        package let bucket: [UInt8]
        package let key: [UInt8]
        /// The number of reads in the sampling window.
        package fileprivate(set) var reads: UInt64 = 0
        package fileprivate(set) var writes: UInt64 = 0
        package fileprivate(set) var readsPerSecond = 0.0
        package fileprivate(set) var writesPerSecond = 0.0
        fileprivate var variance = 0.0

        /// Reads and writes per second.
        package var perSecond: Double { self.readsPerSecond + self.writesPerSecond }

        /// Whether the estimated request count is at least three times its standard error. This filters out keys that
        /// look hot only because they were sampled several times by chance.
        fileprivate var standsOut: Bool { Double(self.reads &+ self.writes) >= 3 * self.variance.squareRoot() }
    }

    /// The keys, hottest first.
    package let keys: [Key]
    /// The length of the sampling window.
    package let seconds: Double
    /// The request rate for all keys together.
    package let requestsPerSecond: Double
    package let missing: [MissingNode]

    /// Sums the samples of the nodes, and keeps the hottest `count` keys.
    package init(_ cluster: ClusterAnswers<HotKeysQuestion.Answer>, count: Int) {
        var found: [[[UInt8]]: Key] = [:]
        var (longest, requestsPerSecond) = (0.0, 0.0)
        for (_, answer) in cluster.answers {
            // Use at least one second, because a node that has just started has too few samples for a rate.
            let seconds = max(1, Double(answer.milliseconds) / 1_000)
            longest = max(longest, seconds)
            requestsPerSecond += Double(answer.requests) / seconds
            for part in answer.keys {
                var key = found[[part.bucket, part.key]] ?? Key(bucket: part.bucket, key: part.key)
                key.reads &+= part.reads
                key.writes &+= part.writes
                key.readsPerSecond += Double(part.reads) / seconds
                key.writesPerSecond += Double(part.writes) / seconds
                key.variance += part.variance
                found[[part.bucket, part.key]] = key
            }
        }
        let keys = found.values.filter(\.standsOut).sorted { a, b in
            if a.perSecond != b.perSecond { return a.perSecond > b.perSecond }
            return a.bucket == b.bucket
                ? a.key.lexicographicallyPrecedes(b.key) : a.bucket.lexicographicallyPrecedes(b.bucket)
        }
        self.keys = Array(keys.prefix(count))
        (self.seconds, self.requestsPerSecond, self.missing) = (longest, requestsPerSecond, cluster.missing)
    }
}
