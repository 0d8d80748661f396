package import GyreBase
package import GyreMessages

/// Decides whether and how a backup retries taking a consistent cut (docs/internals/backups.md).
package struct CutRetries: Sendable {
    /// The decision after an attempt.
    package enum Verdict: Equatable, Sendable {
        /// Use the cut.
        case accept
        /// Wait a moment, and send `request` to the next coordinator.
        case retry
        /// No cut can be taken, for this reason.
        case giveUp(String)
    }

    /// After this many attempts in which nodes responded too late, each further one doubles `limitMilliseconds`.
    private static let quickAttempts = 3
    private static let lateAttemptsMax = 10
    /// How many other coordinators to try after a cut that lacks too many nodes. Cuts without a majority and cuts that
    /// lack at least W nodes are counted separately.
    private static let replacementsMax = 2
    private static let busyWaitMax = TimeSpan.seconds(90)
    private static let ringWaitMax = TimeSpan.seconds(600)

    /// The number of attempts in which nodes were asked to delay their replies to writes.
    package private(set) var attempts = 0
    /// The longest time for which any node delayed its replies in any attempt.
    package private(set) var pauseMicroseconds: UInt64 = 0
    private var limitMilliseconds = CutReport.limitMilliseconds.lowerBound
    private var lateAttempts = 0
    private var isolatedAttempts = 0
    private var incompleteAttempts = 0
    private var excluded: [NodeID] = []
    /// When an attempt last found the ring changing.
    private var ringChangedAt = TimeSpan.zero

    package init() {}

    /// The request for the next attempt.
    package var request: CutRequest { .take(limitMilliseconds: self.limitMilliseconds, excluded: self.excluded) }

    /// Decides what to do after an attempt. `elapsed` is the time since the first attempt began. `responsive` lists the
    /// members that the backup itself can reach.
    package mutating func judge(
        _ report: CutReport, memberCount: Int, responsive: [NodeID], elapsed: TimeSpan
    ) -> Verdict {
        self.pauseMicroseconds = max(self.pauseMicroseconds, report.pauseMicroseconds)
        if report.outcome == .taken || report.outcome == .late || report.pauseMicroseconds > 0 { self.attempts += 1 }
        switch report.outcome {
        case .taken: return self.judgeTaken(report, responsive: responsive)
        case .late: return self.judgeLate(report, memberCount: memberCount)
        case .busy:
            guard elapsed >= self.ringChangedAt + Self.busyWaitMax else { return .retry }
            return .giveUp("too many other backups are running; try again later")
        case .ringChanging:
            self.ringChangedAt = elapsed
            guard elapsed >= Self.ringWaitMax else { return .retry }
            return .giveUp("timed out waiting for a ring change to finish; try again later")
        }
    }

    /// A cut that lacks too many nodes is taken again if another coordinator may be able to reach them.
    private mutating func judgeTaken(_ report: CutReport, responsive: [NodeID]) -> Verdict {
        guard report.absent.contains(where: { responsive.contains($0) && !self.excluded.contains($0) }) else {
            return .accept
        }
        if report.views.count <= report.absent.count {
            self.isolatedAttempts += 1
            return self.isolatedAttempts <= Self.replacementsMax ? .retry : .accept
        }
        guard report.absent.count >= Int(report.leastWrites) else { return .accept }
        self.incompleteAttempts += 1
        return self.incompleteAttempts <= Self.replacementsMax ? .retry : .accept
    }

    private mutating func judgeLate(_ report: CutReport, memberCount: Int) -> Verdict {
        self.lateAttempts += 1
        guard self.lateAttempts < Self.lateAttemptsMax else {
            return .giveUp(
                "the nodes did not all respond within \(self.limitMilliseconds) ms in \(self.lateAttempts) attempts to "
                    + "take a consistent cut; check 'gyre status' for slow nodes")
        }
        let highest = CutReport.limitMilliseconds.upperBound
        // Exclude late nodes, unless half of the members are late or absent, which suggests a faulty coordinator.
        if self.limitMilliseconds == highest, (report.late.count + report.absent.count) * 2 < memberCount {
            self.excluded += report.late
        }
        if self.lateAttempts >= Self.quickAttempts { self.limitMilliseconds = min(self.limitMilliseconds * 2, highest) }
        return .retry
    }
}
