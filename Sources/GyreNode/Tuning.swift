public import GyreBase
import GyreMembership

/// The settings that an operator may change while a node runs.
public struct Tuning: Hashable, Sendable {
    /// See `NodeOptions.slowThreshold`.
    public var slowThreshold: TimeSpan?
    /// See `NodeOptions.pace`.
    public var pace: Int
    /// The approximate interval at which each partition is compared with each other owner. If it is nil, partitions are
    /// compared only on request.
    public var antiEntropyInterval: TimeSpan?
    /// How long one pass of the scrub, the background scan of all stored data, takes.
    public var scrubPeriod: TimeSpan
    /// See `NodeOptions.holdsFormat`.
    public var holdsFormat: Bool

    public init(
        slowThreshold: TimeSpan?, pace: Int, antiEntropyInterval: TimeSpan?, scrubPeriod: TimeSpan,
        holdsFormat: Bool = false
    ) {
        self.slowThreshold = slowThreshold
        self.pace = pace
        self.antiEntropyInterval = antiEntropyInterval
        self.scrubPeriod = scrubPeriod
        self.holdsFormat = holdsFormat
    }
}

extension NodeOptions {
    /// The valid range of `pace`, in percent.
    public static let paces = 1...1_000

    /// Applies an operator's settings.
    public mutating func tune(_ tuning: Tuning) {
        self.slowThreshold = tuning.slowThreshold
        self.pace = min(max(tuning.pace, Self.paces.lowerBound), Self.paces.upperBound)
        self.exchange.hasRounds = tuning.antiEntropyInterval != nil
        if let interval = tuning.antiEntropyInterval { self.exchange.interval = interval }
        self.trees.scrubPeriod = tuning.scrubPeriod
        self.holdsFormat = tuning.holdsFormat
    }

    /// The handoff options, scaled by `pace`.
    var pacedHandoff: HandoffOptions {
        var options = self.handoff
        options.bytesPerSecond = options.bytesPerSecond * self.pace / 100
        options.hintsPerSecondMin = options.hintsPerSecondMin * self.pace / 100
        options.drainSpan = options.drainSpan * 100 / Int64(self.pace)
        return options
    }

    /// Returns the cost that a ring change is charged for transferring `keys` keys. A higher `pace` lowers the cost.
    func paced(keys: Int) -> Int { keys * 100 / self.pace }
}

/// Changes settings while the node runs.
extension Node {
    /// Applies new settings, and ends the pauses of background work that were computed from the old settings.
    mutating func tune(_ tuning: Tuning) {
        let former = self.options
        self.options.tune(tuning)
        if tuning.holdsFormat != former.holdsFormat {
            self.withMembership { membership, _, out in membership.holdFormat(tuning.holdsFormat, into: &out) }
        }
        let now = self.now.instant
        self.trees.tune(self.options.trees, at: now)
        if self.options.exchange.interval != former.exchange.interval {
            self.repairs.endPause(at: now)
        }
        guard self.options.pace != former.pace else { return }
        self.exchanges.resetBudget()
        self.handoff.endPauses(at: now)
    }
}
