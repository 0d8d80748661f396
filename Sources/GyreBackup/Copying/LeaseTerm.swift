import GyreAdmin

/// The nodes' responses to one request for the lease on a destination.
struct LeaseVotes: Sendable {
    /// The number of voting nodes, including those that did not respond.
    var voters = 0
    var grants = 0
    /// For each refusal, the time until the other lease expires on that node.
    var refusals: [Duration] = []

    var isGranted: Bool { self.grants * 2 > self.voters }

    /// Whether a new backup may start. A single refusal prevents it, because after nodes have joined, only a minority
    /// may know the current holder of the lease.
    var admitsNewRun: Bool { self.isGranted && self.refusals.isEmpty }

    /// Whether a majority of the nodes has seen another backup renew its lease while this one waited for the duration
    /// `waited`.
    func showsLiveHolder(afterWaiting waited: Duration) -> Bool {
        let unrenewed = Duration.milliseconds(BackupNotice.leaseMilliseconds) - waited
        // The extra second allows for the time that the request took.
        return self.refusals.count { $0 > unrenewed + .seconds(1) } * 2 > self.voters
    }
}

/// The period during which a backup is certain to hold its lease. Times are measured from the start of the `BackupRun`.
struct LeaseTerm: Sendable {
    /// The duration of the lease. It is a second shorter than on the nodes, because their clocks may run faster.
    static let length = Duration.milliseconds(BackupNotice.leaseMilliseconds) - .seconds(1)

    private var end: Duration

    /// Starts the term of a lease that a majority granted. `requested` is the time at which the request was sent.
    init(requested: Duration) { self.end = requested + Self.length }

    /// Extends the term. A term that has ended stays ended, because another backup may have run in the meantime.
    mutating func renew(requested: Duration, granted: Duration) {
        if granted < self.end { self.end = max(self.end, requested + Self.length) }
    }

    /// The time left in the term. It is zero or negative once the term has ended.
    func remaining(at now: Duration) -> Duration { self.end - now }
}
