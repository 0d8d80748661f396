import GyreBase
import GyreNode
import GyreRedis
import NIOCore
import Synchronization

/// The statistics of one kind of request for one second.
package struct OperationSecond: Hashable, Sendable {
    /// The label value in metrics: put, get, delete or other.
    package let operation: String
    /// Requests answered.
    package let count: UInt64
    /// The number of those requests that succeeded or found no key.
    package let good: UInt64
    /// The median latency in microseconds, or zero if there were no requests.
    package let p50: UInt64
    /// The 90th percentile of the latency in microseconds.
    package let p90: UInt64
    /// The 99th percentile of the latency in microseconds.
    package let p99: UInt64
    /// The maximum latency in microseconds.
    package let most: UInt64
}

/// A node's statistics for one second.
package struct StatsSample: Hashable, Sendable {
    /// The end of the second, in milliseconds since 1970.
    package let wallMilliseconds: UInt64
    /// The statistics for each kind of request, in a fixed order.
    package let operations: [OperationSecond]
    /// Open connections.
    package let connections: Int
    /// The longest delay of a timer on the event loop.
    package let loopDelayMicroseconds: UInt64
    /// The bytes of the values in the puts in flight.
    package let requestBytes: Int
    /// The bytes received from connections since startup.
    package let receivedBytes: UInt64
    /// The bytes sent to connections since startup.
    package let sentBytes: UInt64
    /// The resident set size of the process.
    package let residentBytes: UInt64

    init(_ counters: ShellCounters, _ sample: ServerSample, at wall: WallTime) {
        self.wallMilliseconds = wall.milliseconds
        self.operations = OperationKind.allCases.map { operation in
            var all = LatencyHistogram()
            var good: UInt64 = 0
            for outcome in OutcomeLabel.allCases {
                let place = operation.rawValue * OutcomeLabel.allCases.count + outcome.rawValue
                let one = counters.answered.latencies[place]
                all.merge(one)
                if outcome == .done || outcome == .notFound { good += one.count }
            }
            return OperationSecond(
                operation: operation.name, count: all.count, good: good, p50: all.quantileMicroseconds(perMille: 500),
                p90: all.quantileMicroseconds(perMille: 900), p99: all.quantileMicroseconds(perMille: 990),
                most: all.quantileMicroseconds(perMille: 1_000))
        }
        self.connections = sample.connections
        self.loopDelayMicroseconds = UInt64(clamping: sample.loopDelay.nanoseconds / 1_000)
        self.requestBytes = sample.requestBytes
        self.receivedBytes = counters.receivedBytes
        self.sentBytes = counters.sentBytes
        self.residentBytes = sample.residentBytes
    }
}

/// The state that a node publishes to code outside its loop: recent statistics, which it adds once a second, the
/// cluster time, and the encoding of causal contexts.
package final class StatsSnapshot: Sendable {
    /// The number of samples that are kept. Older ones are dropped.
    package static let samplesMax = 120

    private let kept = Mutex<[StatsSample]>([])

    /// The cluster's time minus the monotonic clock, in milliseconds.
    private let clusterTimeOrigin = Atomic<UInt64>(0)

    init() {}

    private static var uptimeMilliseconds: UInt64 { NIODeadline.now().uptimeNanoseconds / 1_000_000 }

    /// The cluster's time as it was last set, carried forward by the monotonic clock.
    var clusterTime: WallTime {
        get { WallTime(milliseconds: self.clusterTimeOrigin.load(ordering: .relaxed) &+ Self.uptimeMilliseconds) }
        set { self.clusterTimeOrigin.store(newValue.milliseconds &- Self.uptimeMilliseconds, ordering: .relaxed) }
    }

    func add(_ sample: StatsSample) {
        self.kept.withLock { samples in
            if samples.count == Self.samplesMax { samples.removeFirst() }
            samples.append(sample)
        }
    }

    /// The recent samples, oldest first. Empty during the first second.
    package var samples: [StatsSample] { self.kept.withLock { $0 } }
}
