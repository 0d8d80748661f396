import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage

/// The progress of the scan that removes expired values.
struct ExpiryScan {
    /// The earliest time for the next page.
    var nextAt = Instant.start
    /// When the last page was requested.
    var beganAt = Instant.start
    /// Where the next page begins in the expiry index.
    var position: EndingPlace?
    /// How far the last page advanced in the expiry index.
    var progressMilliseconds: UInt64?
    /// The last page has the values that expired before this time.
    var cutoff = WallTime(milliseconds: 0)
    /// While the clock is not trusted, only values that were written since this time are removed.
    var trustedSince: WallTime?
    var requestsInFlight = 0
}

/// Taking out what has expired: what is left is a tombstone or a retired version, which a round collects.
///
/// Each owner does so for itself, and all come to the same record. A clock that jumped, or that nobody has watched for an hour, says
/// nothing about what was written before (`ClockWatch`). Nothing is removed before it has expired by `removalTime`.
extension Node {
    /// Looks for objects with expired values, soonest first, as long as there are any.
    mutating func collectExpired() {
        guard self.expiry.requestsInFlight == 0, self.now.instant >= self.expiry.nextAt else { return }
        self.noteClockWatch()
        let moment = self.collectedBefore(self.now)
        guard self.expiry.trustedSince ?? .ended < moment else { return }
        self.expiry.requestsInFlight = 1
        self.expiry.cutoff = moment
        self.expiry.beganAt = self.now.instant
        let tag = self.diskTag(.expiry(.expired))
        let range = EndingRange.expired(
            from: self.expiry.position, before: moment, countMax: self.options.deletion.expiredMax)
        self.store(.endings(tag, range))
    }

    /// As long as the clock is not believed, only what was written under it is taken out. That ends later than the watch began, so a look
    /// goes on where the last one ended, and never again over what has to stay.
    private mutating func noteClockWatch() {
        let watch = self.clocks.watch
        let since = watch.isSteady(at: self.now) ? nil : watch.evenSince
        guard since != self.expiry.trustedSince else { return }
        self.expiry.trustedSince = since
        self.expiry.position = since.map { EndingPlace(Ending(rawValue: max(1, $0.milliseconds))) }
    }

    /// Handles the disk's reply to a request about expired values.
    mutating func onExpiryWork(_ work: ExpiryWork, _ outcome: StorageOutcome) {
        switch work {
        case .expired: self.onExpiredListed(outcome)
        case .collect(let name): self.onExpiredCollected(name, outcome)
        case .notice: self.onNoticesListed(outcome)
        }
    }

    /// The disk has named some.
    private mutating func onExpiredListed(_ outcome: StorageOutcome) {
        self.expiry.requestsInFlight -= 1
        guard case .listed(let page) = outcome else {
            self.expiry.nextAt = self.now.instant.advanced(by: Self.failedScanDelay)
            return
        }
        let place = self.expiry.position
        self.expiry.progressMilliseconds = place.flatMap { place in
            page.nextEnding.map { $0.ending.rawValue - min($0.ending.rawValue, place.ending.rawValue) }
        }
        if page.isComplete {
            self.expiry.nextAt = self.now.instant.advanced(by: self.options.deletion.expiryInterval)
        }
        let before = self.expiry.trustedSince
        self.noteClockWatch()
        // A clock that has jumped meanwhile says nothing about these.
        guard before == self.expiry.trustedSince else { return }
        let moment = self.expiry.cutoff
        if let next = page.nextEnding {
            self.expiry.position = next
        } else if before != nil {
            self.expiry.position = EndingPlace(Ending(rawValue: moment.milliseconds))
        } else {
            self.expiry.position = nil
        }
        for entry in page.entries {
            self.expiry.requestsInFlight += 1
            let tag = self.diskTag(.expiry(.collect(entry.name)))
            self.store(
                .collect(
                    tag, entry.name, expiredBefore: moment, datedSince: before,
                    retires: self.mergesByRules(in: entry.name.bucket)))
        }
    }

    /// The disk has taken out what had expired of an object.
    private mutating func onExpiredCollected(_ name: ObjectName, _ outcome: StorageOutcome) {
        self.expiry.requestsInFlight -= 1
        if self.expiry.requestsInFlight == 0 {
            self.expiry.nextAt = max(self.expiry.nextAt, self.restAfterExpired)
        }
        switch outcome {
        case .merged(_, _, let change):
            if change != nil { self.counters.versionsCollected += 1 }
            self.noteChange(change, of: name)
        case .refused(.corrupt): self.beginHeal(name)
        default: break
        }
    }

    /// When the next objects are looked for: clients come first, but what expires must not heap up.
    ///
    /// A page gets on by the time between the first of its endings and the last. Twice as fast as the clock is fast enough, whatever has
    /// heaped up while the clock was watched. Where so much ends at once that a page gets on less than it takes, half of the time is rest.
    private var restAfterExpired: Instant {
        let most = self.now.rest(3, since: self.expiry.beganAt)
        guard let passed = self.expiry.progressMilliseconds else { return most }
        let span = TimeSpan.milliseconds(Int64(clamping: passed))
        if span < self.now.instant.since(self.expiry.beganAt) {
            return self.now.rest(1, since: self.expiry.beganAt)
        }
        return min(most, self.expiry.beganAt.advanced(by: span / 2))
    }

    /// Whether all of them that have expired may be removed for good.
    func believesExpiries(of siblings: Siblings) -> Bool {
        let since = self.clocks.watch.isSteady(at: self.now) ? nil : self.clocks.watch.evenSince
        return siblings.versions.allSatisfy {
            $0.isEnded || !$0.isExpired(at: self.now.wall)
                || $0.isExpired(at: self.collectedBefore(self.now), datedSince: since)
        }
    }

    /// What expired before this is removed, where the clock can be believed.
    func collectedBefore(_ now: Now) -> WallTime {
        let delay = UInt64(max(0, self.options.deletion.expiryDelay.wholeMilliseconds))
        let time = self.removalTime(inCluster: now).milliseconds
        return WallTime(milliseconds: time - min(time, delay))
    }
}
