import GyreBase

/// How long each peer usually takes to answer a read, for hedging.
///
/// A running mean and mean deviation as in TCP's retransmission timer (Jacobson 1988): mean + 4 deviations is rarely
/// exceeded, and needs no window of samples.
struct PeerLatencies {
    private struct Estimate {
        var mean: Int64
        var deviation: Int64
    }

    private var estimates: [NodeID: Estimate] = [:]

    /// Records that `node` answered after `span`.
    mutating func record(_ node: NodeID, _ span: TimeSpan) {
        let sample = max(0, span.nanoseconds)
        guard let index = self.estimates.index(forKey: node) else {
            self.estimates[node] = Estimate(mean: sample, deviation: sample / 2)
            return
        }
        var estimate = self.estimates.values[index]
        let error = sample - estimate.mean
        estimate.mean += error / 8
        estimate.deviation += (abs(error) - estimate.deviation) / 4
        self.estimates.values[index] = estimate
    }

    /// A latency that `node` rarely exceeds, or nil if it has never answered.
    func bound(_ node: NodeID) -> TimeSpan? {
        self.estimates[node].map { TimeSpan(nanoseconds: $0.mean + 4 * $0.deviation) }
    }

    /// Discards the estimate for a node that has left or died, because its old latencies no longer predict anything.
    mutating func forget(_ node: NodeID) { self.estimates[node] = nil }
}
