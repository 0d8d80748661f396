import GyreBase

/// The size of an `AdmissionWindow`, which adapts to the latency of the transactions in it.
///
/// The size is adjusted in rounds. It shrinks if the mean latency exceeds the baseline by more than `queueingMax`, and
/// otherwise grows if the window was full. The mean is used because a median would hide a minority of transactions that
/// wait for each other's locks.
struct AdmissionLimit {
    /// The range of `size`, a sum of transaction weights. The minimum admits 32 transactions of two keys, which can
    /// still share an fsync.
    static let sizes = 128...16_384
    static let initialSize = 256
    /// The tolerated queueing delay of a transaction. It is spread over at least two round trips, so each round trip
    /// stays well below the retransmission timeout.
    private static let queueingMax = TimeSpan.milliseconds(150)
    private static let samplesMin = 16
    private static let quickLatency = TimeSpan.milliseconds(50)

    private(set) var size = Self.initialSize
    /// The mean latency of the last round, or zero if most transactions were quick and only some keys were blocked.
    private(set) var commonLatency = TimeSpan.zero
    /// The latency measured at the minimum size, or the lowest latency since then. The baseline keeps slow disks and
    /// links from being mistaken for overload.
    private var baseline = TimeSpan.zero
    private var round = Round(beganAt: .start)

    private struct Round {
        let beganAt: Instant
        var count: Int64 = 0
        var quickCount: Int64 = 0
        var totalLatency = TimeSpan.zero
        var finishedWeight = 0
        var peakWeight = 0
    }

    /// Records the current weight of the window.
    mutating func noteUse(weight: Int) { self.round.peakWeight = max(self.round.peakWeight, weight) }

    /// Records the end of a transaction.
    mutating func noteEnd(weight: Int, latency: TimeSpan, at now: Instant) {
        self.round.count += 1
        if latency < Self.quickLatency { self.round.quickCount += 1 }
        self.round.totalLatency = self.round.totalLatency + latency
        self.round.finishedWeight += weight
        let isOverdue = now.since(self.round.beganAt) >= (self.baseline + Self.queueingMax) * 2
        guard self.round.count >= Self.samplesMin, isOverdue || self.round.finishedWeight >= self.size
        else { return }
        self.adjust()
        self.round = Round(beganAt: now)
    }

    /// Resets `size` after an idle period, because the next burst may consist of more expensive transactions.
    mutating func noteIdle(at now: Instant) {
        self.size = Self.initialSize
        self.commonLatency = .zero
        self.round = Round(beganAt: now)
    }

    private mutating func adjust() {
        let latency = self.round.totalLatency / self.round.count
        self.commonLatency = self.round.quickCount * 2 > self.round.count ? .zero : latency
        let wasSmallest = min(self.size, self.round.peakWeight) <= Self.sizes.lowerBound
        self.baseline = wasSmallest ? latency : min(self.baseline, latency)
        let target = self.baseline + Self.queueingMax
        guard latency > target || self.round.peakWeight >= self.size else {
            // The window was not full. Limit its size to twice the peak use, because a larger one is untested.
            self.size = max(Self.initialSize, min(self.size, 2 * self.round.peakWeight))
            return
        }
        let factor = latency * 2 < target ? 2 : target.seconds / latency.seconds
        self.size = min(max(Int(Double(self.size) * factor), Self.sizes.lowerBound), Self.sizes.upperBound)
    }
}
