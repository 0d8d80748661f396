import GyreMembership
import GyreMessages

extension StatusSummary {
    /// The clock offset above which a node is reported, in milliseconds.
    private static let clockDifferenceMax: UInt64 = 1_000

    /// Reports nodes whose clock differs from the others' by more than a second. Timestamps and expiry depend on the
    /// time that most clocks show.
    static func wrongClocks(_ rows: [Row]) -> [String] {
        rows.compactMap { row in
            // Skip a node that sees no majority of agreeing clocks, because it cannot tell whether its own is wrong.
            guard let clock = row.report?.clock, clock.disputeMilliseconds == nil,
                clock.aheadMilliseconds.magnitude > Self.clockDifferenceMax
            else { return nil }
            let seconds = Double(clock.aheadMilliseconds.magnitude / 100) / 10
            let word = clock.aheadMilliseconds > 0 ? "ahead of" : "behind"
            return "the clock of \(row.record.name) is \(seconds) s \(word) the other nodes: correct it, for "
                + "example with 'chronyc makestep'"
        }
    }

    /// Returns a warning for each node that refuses requests because it cannot tell which clock is right.
    static func disputedClocks(_ rows: [Row]) -> [String] {
        rows.compactMap { row in
            let spread = row.clockDisputeMilliseconds
            guard spread > 0 else { return nil }
            return
                "\(row.record.name) refuses requests that depend on the time, because the clocks of the nodes "
                + "it can reach are \(spread / 1_000) s apart and no majority agrees: check the clock of each "
                + "node, or start the nodes that are down"
        }
    }
}

extension StatusSummary.Row {
    /// The spread between the clocks that the node sees, if it refuses requests because they disagree. Otherwise 0.
    fileprivate var clockDisputeMilliseconds: UInt64 {
        self.report?.clock.disputeMilliseconds ?? 0
    }
}
