import GyreBase
import GyreReports
import Histogram

extension [BenchOperation: BenchTally] {
    /// The numbers of successful and of failed operations of all kinds.
    var totals: (succeeded: UInt64, failed: UInt64) {
        (self.values.reduce(0) { $0 + $1.count }, self.values.reduce(0) { $0 + $1.errorCount })
    }
}

/// The latencies and errors of one kind of operation. Confined to the benchmark's event loop.
struct BenchTally {
    /// Latencies in microseconds, to three significant digits.
    private(set) var latencies = Histogram<UInt64>(
        highestTrackableValue: 600_000_000, numberOfSignificantValueDigits: .three)
    /// Gets that found nothing. They have succeeded, so `count` includes them.
    var notFound: UInt64 = 0
    /// Error counts by code. The common codes are always present, so that programs can look them up in the JSON output.
    private(set) var errors: [String: UInt64] = [
        "unavailable": 0, "unknown": 0, "timeout": 0, "overloaded": 0, "connectionLost": 0,
    ]

    /// Records a successful operation and its latency.
    mutating func record(nanoseconds: UInt64) {
        self.latencies.record(min(max(1, nanoseconds / 1_000), 600_000_000))
    }

    /// Records a failed operation.
    mutating func record(_ code: String) { self.errors[code, default: 0] += 1 }

    /// The number of successful operations.
    var count: UInt64 { self.latencies.totalCount }

    var errorCount: UInt64 { self.errors.values.reduce(0, +) }

    /// Returns a latency percentile in microseconds.
    func percentile(_ percent: Double) -> UInt64 {
        self.count == 0 ? 0 : self.latencies.valueAtPercentile(percent)
    }

    /// The largest latency in microseconds.
    var most: UInt64 { self.count == 0 ? 0 : self.latencies.maxRecorded }

    /// The object that `gyre bench --json` prints for one operation. Its format is a stable interface.
    func json(seconds: Double) -> JSONText {
        .object([
            ("count", .unsigned(self.count)), ("per_second", .number((Double(self.count) / seconds).rounded())),
            ("p50_us", .unsigned(self.percentile(50))), ("p90_us", .unsigned(self.percentile(90))),
            ("p99_us", .unsigned(self.percentile(99))), ("p999_us", .unsigned(self.percentile(99.9))),
            ("max_us", .unsigned(self.most)), ("not_found", .unsigned(self.notFound)),
            ("errors", .object(self.errors.sorted { $0.key < $1.key }.map { ($0.key, .unsigned($0.value)) })),
        ])
    }
}
