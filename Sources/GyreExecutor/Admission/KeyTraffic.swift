public import GyreBase
public import GyreMessages
public import NIOCore

/// A sample of the keys that clients have requested from one node in the last few seconds, over all protocols.
///
/// A request that is not sampled costs one subtraction. The sampling rate adapts to take about the same number of
/// samples each second, and each sample is weighted by that rate. A lightly loaded node therefore counts exactly.
/// Samples are aggregated only on request.
public final class KeyTraffic {
    /// The estimated traffic of one key.
    public struct Estimate: Hashable, Sendable {
        public let bucket: ByteBuffer
        public let key: ByteBuffer
        public var reads: UInt64 = 0
        public var writes: UInt64 = 0
        /// The variance of `reads + writes`, or 0 if the counts are exact.
        public var variance: Double = 0
    }

    /// How long samples are kept.
    public static let window = TimeSpan.seconds(10)
    private static let samplesPerSecond: UInt64 = 1_000
    /// The sampling rate is halved each time that a second's samples grow by this size. A burst therefore uses at most
    /// a few times this much memory.
    private static let bytesPerStride = 256 << 10
    /// The memory charged for a sample in addition to its name.
    private static let sampleBytes = 128

    private struct Sample {
        let token: Token
        /// The number of requests that the sample represents.
        let weight: UInt64
        let isWrite: Bool
        /// The offset of the bucket and the key in `Second.names`.
        let start: Int
        let bucketBytes: Int
        let keyBytes: Int
    }

    private struct Second {
        let began: Instant
        var samples: [Sample] = []
        /// The sampled names. They are copied, because a slice would keep its whole receive buffer alive.
        var names = ByteBuffer()
        /// The number of requests so far, plus those remaining until the next sample.
        var requests: UInt64 = 0
        var bytesAtStride = 0
    }

    /// The number of requests until the next sample.
    private var countdown: UInt64 = 0
    /// The average number of requests from one sample to the next.
    private var stride: UInt64 = 1
    private var random: SeededRandom
    private var current = Second(began: .start)
    private var past: [Second] = []

    public init(seed: UInt64) {
        self.random = SeededRandom(seed: seed)
        self.drawGap()
    }

    // MARK: - Requests

    /// Records a read or a write of a key.
    public func note(_ name: ObjectName, isWrite: Bool) { if self.isDue() { self.sample(name, isWrite: isWrite) } }

    /// Records a read or a write of each key of a command.
    public func note(_ names: [ObjectName], isWrite: Bool) {
        for place in names.indices where self.isDue() { self.sample(names[place], isWrite: isWrite) }
    }

    /// Records a get or a write. Listings and administrative requests are ignored.
    public func note(_ request: ClientRequest) {
        switch request {
        case .get: if self.isDue(), let name = request.name { self.sample(name, isWrite: false) }
        case .write: if self.isDue(), let name = request.name { self.sample(name, isWrite: true) }
        case .list, .query, .admin: break
        }
    }

    @inline(__always)
    private func isDue() -> Bool {
        self.countdown &-= 1
        return self.countdown == 0
    }

    @inline(never)
    private func sample(_ name: ObjectName, isWrite: Bool) {
        let start = self.current.names.writerIndex
        let bucketBytes = self.current.names.writeImmutableBuffer(name.bucket)
        let keyBytes = self.current.names.writeImmutableBuffer(name.key)
        self.current.samples.append(
            Sample(
                token: name.token, weight: self.stride, isWrite: isWrite, start: start, bucketBytes: bucketBytes,
                keyBytes: keyBytes))
        self.current.bytesAtStride += Self.sampleBytes + bucketBytes + keyBytes
        if self.current.bytesAtStride >= Self.bytesPerStride {
            self.current.bytesAtStride = 0
            self.stride *= 2
        }
        self.drawGap()
    }

    /// Chooses a random number of requests until the next sample. With a fixed number, a client that cycles through a
    /// few keys could always be sampled at the same key.
    private func drawGap() {
        self.countdown = 1 + self.random.below(2 * self.stride - 1)
        self.current.requests += self.countdown
    }

    /// Starts a new sampling period. Call this once a second, and not more often.
    public func beginSecond(at now: Instant) {
        self.current.requests -= self.countdown
        self.stride = max(1, (self.current.requests + Self.samplesPerSecond - 1) / Self.samplesPerSecond)
        self.past.append(self.current)
        self.past.removeAll { now.since($0.began) >= Self.window }
        self.current = Second(began: now)
        self.drawGap()
    }

    // MARK: - Results

    /// The start of the oldest second whose samples are kept.
    public var began: Instant { (self.past.first ?? self.current).began }

    /// The exact number of requests since `began`. A request for several keys counts once for each key.
    public var requests: UInt64 { self.past.reduce(self.current.requests - self.countdown) { $0 + $1.requests } }

    public var sampleCount: Int { self.past.reduce(self.current.samples.count) { $0 + $1.samples.count } }

    /// Returns the keys with the most requests since `began`, hottest first.
    public func hottest(_ count: Int) -> [Estimate] {
        var places: [Token: Int] = [:]
        var estimates: [Estimate] = []
        for second in self.past + [self.current] {
            for sample in second.samples {
                let place = places[sample.token] ?? estimates.count
                if place == estimates.count {
                    places[sample.token] = place
                    let bucket = second.names.getSlice(at: sample.start, length: sample.bucketBytes)
                    let key = second.names.getSlice(at: sample.start + sample.bucketBytes, length: sample.keyBytes)
                    estimates.append(Estimate(bucket: bucket ?? ByteBuffer(), key: key ?? ByteBuffer()))
                }
                if sample.isWrite {
                    estimates[place].writes += sample.weight
                } else {
                    estimates[place].reads += sample.weight
                }
                estimates[place].variance += Double(sample.weight) * Double(sample.weight - 1)
            }
        }
        let totals = estimates.map { $0.reads + $0.writes }
        return estimates.indices.sorted { totals[$0] > totals[$1] }.prefix(count).map { estimates[$0] }
    }
}
