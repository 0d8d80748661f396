package import GyreBase
import GyreMembership

/// The settings that an operator may change while a node runs. Pure value.
package struct Tuning: Hashable, Sendable {
    /// From this long on a request is told of; nil for never.
    package var slowThreshold: TimeSpan?
    /// See `NodeOptions.pace`.
    package var pace: Int
    /// About how often each partition is compared with each other owner; nil for only when somebody asks.
    package var antiEntropyInterval: TimeSpan?
    /// How long one pass of the scrub takes.
    package var scrubPeriod: TimeSpan
    /// See `NodeOptions.holdsFormat`.
    package var holdsFormat: Bool

    /// Joins them.
    package init(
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
    /// The paces that there are, in percent.
    package static let paces = 1...1_000

    /// Takes in what an operator has said.
    package mutating func tune(_ tuning: Tuning) {
        self.slowThreshold = tuning.slowThreshold
        self.pace = min(max(tuning.pace, Self.paces.lowerBound), Self.paces.upperBound)
        self.exchange.hasRounds = tuning.antiEntropyInterval != nil
        if let interval = tuning.antiEntropyInterval { self.exchange.interval = interval }
        self.trees.scrubPeriod = tuning.scrubPeriod
        self.holdsFormat = tuning.holdsFormat
    }

    /// How hints are delivered at the pace.
    var pacedHandoff: HandoffOptions {
        var options = self.handoff
        options.bytesPerSecond = options.bytesPerSecond * self.pace / 100
        options.hintsPerSecondMin = options.hintsPerSecondMin * self.pace / 100
        options.drainSpan = options.drainSpan * 100 / Int64(self.pace)
        return options
    }

    /// What so many keys of a change of the ring count for at the pace.
    func paced(keys: Int) -> Int { keys * 100 / self.pace }
}

/// How fast the work in the background goes.
extension Node {
    /// Puts other settings in force. No pause that was reckoned with the former ones is sat out.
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
