public import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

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
    /// The cutoff of the last requested page, which lists the values that expired before this time.
    var cutoff = WallTime(milliseconds: 0)
    /// While the clock is not trusted, only values that were written since this time are removed.
    var trustedSince: WallTime?
    var requestsInFlight = 0
    var hashes = ExpiredHashes()
}

/// Removal of expired values. Each leaves a tombstone or a retired version, which `TombstoneCollector` collects later.
///
/// Each owner removes them independently, and all arrive at the same record. For an hour after startup or a clock jump,
/// the clock is not trusted for values written before that event (`ClockWatch`). A value is removed only after it has
/// expired according to `removalTime`.
extension Node {
    /// Requests the next page of objects with expired values, earliest expiry first, if a scan is due.
    mutating func collectExpired() {
        self.findExpiredHashes()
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

    /// Restarts the scan if the trust in the clock has changed.
    ///
    /// While the clock is not trusted, only values written since `trustedSince` are removed. They all expire after that
    /// time, so the scan starts there and only moves forward. It never rereads the values that must stay.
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
        case .hashes: self.onExpiredHashesListed(outcome)
        }
    }

    /// Handles a page of the expiry index, and removes the expired values that it lists.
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
        // Discard the page if the clock has jumped since it was requested.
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
                    retires: self.showsOne(in: entry.name.bucket)))
        }
    }

    /// Handles the result of removing an object's expired values.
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

    /// The time at which the next page is due. Clients have priority, but expired values must not accumulate.
    ///
    /// A page's *progress* is the time between its first and last expiry. The scan aims to progress twice as fast as
    /// the clock, which also works off a backlog from a period in which the clock was not trusted. If a page takes
    /// longer to process than its progress, the scan pauses for as long as the page took.
    private var restAfterExpired: Instant {
        let most = self.now.rest(3, since: self.expiry.beganAt)
        guard let passed = self.expiry.progressMilliseconds else { return most }
        let span = TimeSpan.milliseconds(Int64(clamping: passed))
        if span < self.now.instant.since(self.expiry.beganAt) {
            return self.now.rest(1, since: self.expiry.beganAt)
        }
        return min(most, self.expiry.beganAt.advanced(by: span / 2))
    }

    /// Removes the expired values of a record that is not in the store, by the rules for stored records. Returns nil if
    /// nothing changes.
    mutating func withoutExpiredValues(_ record: ByteBuffer, of name: ObjectName) -> ByteBuffer? {
        let since = self.clocks.watch.isSteady(at: self.now) ? nil : self.clocks.watch.evenSince
        let moment = self.collectedBefore(self.now)
        guard since ?? .ended < moment else { return nil }
        return RecordRules.collected(
            record, expiredBefore: moment, datedSince: since, retires: self.showsOne(in: name.bucket), name: name)
    }

    /// Whether every expired version among `siblings` may be removed permanently.
    func believesExpiries(of siblings: Siblings) -> Bool {
        let since = self.clocks.watch.isSteady(at: self.now) ? nil : self.clocks.watch.evenSince
        return siblings.versions.allSatisfy {
            $0.isEnded || !$0.isExpired(at: self.now.wall)
                || $0.isExpired(at: self.collectedBefore(self.now), datedSince: since)
        }
    }

    /// The cutoff for removal. Values that expired before it are removed, provided that the clock is trusted.
    func collectedBefore(_ now: Now) -> WallTime {
        let delay = UInt64(max(0, self.options.deletion.expiryDelay.wholeMilliseconds))
        let time = self.removalTime(inCluster: now).milliseconds
        return WallTime(milliseconds: time - min(time, delay))
    }
}

/// Finds the hashes whose fields have all expired. See `ExpiredHashes`.
extension Node {
    /// Returns the hashes that this node should remove, if their fields have indeed all expired.
    public mutating func takeExpiredHashes() -> [ObjectName] {
        defer { self.expiry.hashes.found = [] }
        return self.expiry.hashes.found
    }

    private mutating func findExpiredHashes() {
        guard !self.isNoMember, !self.isTimeDisputed, let range = self.expiry.hashes.beginListing(at: self.now)
        else { return }
        self.store(.endings(self.diskTag(.expiry(.hashes)), range))
    }

    private mutating func onExpiredHashesListed(_ outcome: StorageOutcome) {
        guard case .listed(let page) = outcome else { return self.expiry.hashes.endListing(nil, at: self.now.instant) }
        let isRetrying = self.expiry.hashes.isRetrying
        let names = page.entries.map(\.name).filter { name in
            let owners = self.reachableOwners(of: name)
            return isRetrying ? owners.contains(self.me) : owners.first == self.me
        }
        self.expiry.hashes.found = names
        self.expiry.hashes.endListing(page, at: self.now.instant)
    }
}
