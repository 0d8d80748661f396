import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage

/// Taking out what has expired: what is left is a tombstone or a retired version, which a round collects.
///
/// Each owner does so for itself, and all come to the same record. A clock that jumped, or that nobody has watched for an hour, says
/// nothing about what was written before (`ClockWatch`). Nothing is removed before it has expired by `removalTime`.
extension Node {
    /// Looks for objects with expired values, soonest first, as long as there are any.
    mutating func collectExpired() {
        guard self.tombstones.expiring == 0, self.now.instant >= self.tombstones.expiryAt else { return }
        self.noteClockWatch()
        let moment = self.collectedBefore(self.now)
        guard self.tombstones.expirySince ?? .ended < moment else { return }
        self.tombstones.expiring = 1
        self.tombstones.expiryMoment = moment
        self.tombstones.expiryBegan = self.now.instant
        let tag = self.diskTag(.deletion(.expired))
        let range = EndingRange.expired(
            from: self.tombstones.expiryPlace, before: moment, countMax: self.options.deletion.expiredMax)
        self.store(.endings(tag, range))
    }

    /// As long as the clock is not believed, only what was written under it is taken out. That ends later than the watch began, so a look
    /// goes on where the last one ended, and never again over what has to stay.
    private mutating func noteClockWatch() {
        let watch = self.clocks.watch
        let since = watch.isSteady(at: self.now) ? nil : watch.evenSince
        guard since != self.tombstones.expirySince else { return }
        self.tombstones.expirySince = since
        self.tombstones.expiryPlace = since.map { EndingPlace(Ending(rawValue: max(1, $0.milliseconds))) }
    }

    /// The disk has named some.
    mutating func onExpiredListed(_ outcome: StorageOutcome) {
        self.tombstones.expiring -= 1
        guard case .listed(let page) = outcome else {
            self.tombstones.expiryAt = self.now.instant.advanced(by: Self.failedScanDelay)
            return
        }
        let place = self.tombstones.expiryPlace
        self.tombstones.expiryPassed = place.flatMap { place in
            page.nextEnding.map { $0.ending.rawValue - min($0.ending.rawValue, place.ending.rawValue) }
        }
        if page.isComplete {
            self.tombstones.expiryAt = self.now.instant.advanced(by: self.options.deletion.expiryInterval)
        }
        let before = self.tombstones.expirySince
        self.noteClockWatch()
        // A clock that has jumped meanwhile says nothing about these.
        guard before == self.tombstones.expirySince else { return }
        let moment = self.tombstones.expiryMoment
        if let next = page.nextEnding {
            self.tombstones.expiryPlace = next
        } else if before != nil {
            self.tombstones.expiryPlace = EndingPlace(Ending(rawValue: moment.milliseconds))
        } else {
            self.tombstones.expiryPlace = nil
        }
        for entry in page.entries {
            self.tombstones.expiring += 1
            let tag = self.diskTag(.deletion(.collect(entry.name)))
            self.store(
                .collect(
                    tag, entry.name, expiredBefore: moment, datedSince: before,
                    retires: self.mergesByRules(in: entry.name.bucket)))
        }
    }

    /// The disk has taken out what had expired of an object.
    mutating func onExpiredCollected(_ name: ObjectName, _ outcome: StorageOutcome) {
        self.tombstones.expiring -= 1
        if self.tombstones.expiring == 0 {
            self.tombstones.expiryAt = max(self.tombstones.expiryAt, self.restAfterExpired)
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
        let most = self.now.rest(3, since: self.tombstones.expiryBegan)
        guard let passed = self.tombstones.expiryPassed else { return most }
        let span = TimeSpan.milliseconds(Int64(clamping: passed))
        if span < self.now.instant.since(self.tombstones.expiryBegan) {
            return self.now.rest(1, since: self.tombstones.expiryBegan)
        }
        return min(most, self.tombstones.expiryBegan.advanced(by: span / 2))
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
