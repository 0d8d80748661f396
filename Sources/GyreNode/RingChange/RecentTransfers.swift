import GyreBase

/// The progress of a node's fetches in the last ten seconds.
struct RecentTransfers {
    /// The totals at one moment.
    struct Sample {
        let time: Instant
        let bytes: UInt64
        /// The partitions that have not been compared with any owner. Their first comparison copies the data.
        let partitionsToCopy: Int
        /// The partitions that have not been compared with all owners.
        let partitionsToFinish: Int
    }

    private static let interval = TimeSpan.seconds(1)
    private static let samplesMax = 10

    /// The oldest sample comes first.
    private var samples: [Sample] = []

    func isDue(at now: Instant) -> Bool { self.samples.last.map { now.since($0.time) >= Self.interval } ?? true }

    mutating func add(_ sample: Sample) {
        if self.samples.count == Self.samplesMax { self.samples.removeFirst() }
        self.samples.append(sample)
    }

    /// The rate from the oldest sample until `latest`.
    func bytesPerSecond(until latest: Sample) -> UInt64 {
        guard let first = self.samples.first, latest.bytes > first.bytes else { return 0 }
        return (latest.bytes - first.bytes) * 1_000 / UInt64(max(1, latest.time.since(first.time).wholeMilliseconds))
    }

    /// The time that the remaining partitions need at the recent pace; nil if there has been no progress.
    func secondsLeft(after latest: Sample) -> UInt64? {
        guard let first = self.samples.first else { return nil }
        let measure = latest.partitionsToCopy > 0 ? \Sample.partitionsToCopy : \Sample.partitionsToFinish
        let left = latest[keyPath: measure]
        let done = first[keyPath: measure] - left
        guard left > 0, done > 0 else { return nil }
        return UInt64(clamping: Int(latest.time.since(first.time).wholeMilliseconds) * left / done / 1_000)
    }
}
