import GyreBase
import GyreMessages
import GyreRing
import GyreStorage

/// The state for reporting changed and expired values while there are subscribers.
///
/// The first reachable owner of a key reports its expiry. If an owner has just failed or returned, an expiry may be
/// reported twice or not at all.
struct ExpiryNotices {
    /// The maximum number of keys in one scan.
    static let countMax = 1_000
    static let interval = TimeSpan.milliseconds(500)

    var until = Instant.start
    /// Whether every change of a local record is reported too, as client-side caching requires.
    var reportsStored = false
    /// The number of gets that were reported because they counted a fallback.
    var fallbackReads: UInt64 = 0
    /// Where the next scan begins in the expiry index. `lookAt` is the earliest time for that scan.
    var place = EndingPlace(.firstExpiry)
    var lookAt = Instant.start
    /// The cutoff time of the scan in flight; nil if there is none.
    var moment: WallTime?

    func areWanted(at now: Instant) -> Bool { self.reportsStored || now < self.until }
}

extension Node {
    /// Enables change and expiry notices for `span` from now.
    mutating func notify(for span: TimeSpan) {
        self.beginExpiryNotices()
        self.notices.until = self.now.instant.advanced(by: span)
    }

    mutating func reportStored(_ isOn: Bool) {
        self.beginExpiryNotices()
        self.notices.reportsStored = isOn
    }

    mutating func reportStored(_ change: RecordChange, of name: ObjectName) {
        let footprint = change.footprints.new
        // The expiry index has only the earliest expiry among a key's siblings, so report a later one in the event.
        let end = self.showsOne(in: name.bucket) ? footprint.endByRules : footprint.end
        let isUnindexed = footprint.hasMixedEnds && end != .max && end > self.now.wall.milliseconds
        let expiry = isUnindexed ? WallTime(milliseconds: end) : nil
        self.event(.stored(name, digest: change.after.rawValue, unindexedExpiry: expiry))
    }

    /// Skips the keys that have expired while no notices were wanted.
    private mutating func beginExpiryNotices() {
        guard !self.notices.areWanted(at: self.now.instant) else { return }
        self.notices.place = EndingPlace(Ending(rawValue: max(1, self.now.wall.milliseconds)))
    }

    /// Reports an acknowledged write. This is done by the node that received the request, not by the coordinator. The
    /// write is therefore reported exactly once, even while some nodes run a version without notices.
    mutating func announce(_ request: ClientRequest, _ target: ReplyTarget) {
        guard self.now.instant < self.notices.until || Change.mayUnblock(request.metadata),
            case .write(let write) = request
        else { return }
        switch target {
        case .lock(let tag) where self.locks.index(of: tag).map({ !self.locks[$0].announcesWrite }) ?? false: break
        case .client, .lock: self.event(.changed(Change(write)))
        case .peer, .clear, .region, .survey, .setQueue, .verification, .query, .nobody: break
        }
    }

    /// Scans for keys that have expired since the previous scan.
    mutating func noticeExpired() {
        guard self.notices.areWanted(at: self.now.instant), self.notices.moment == nil, !self.isTimeDisputed,
            self.now.instant >= self.notices.lookAt
        else { return }
        self.notices.moment = self.now.wall
        let range = EndingRange.expired(
            from: self.notices.place, before: self.now.wall, countMax: ExpiryNotices.countMax)
        self.store(.endings(self.diskTag(.expiry(.notice)), range))
    }

    /// Handles a page of the expiry index, and reports the keys for which this node is responsible.
    mutating func onNoticesListed(_ outcome: StorageOutcome) {
        guard let moment = self.notices.moment else { return }
        self.notices.moment = nil
        guard case .listed(let page) = outcome else {
            // Skip the damaged part of the index. Its notices are lost, but later ones can still be sent.
            let end = Ending(rawValue: moment.milliseconds + 1)
            if self.notices.place.ending < end { self.notices.place = EndingPlace(end) }
            self.notices.lookAt = self.now.instant.advanced(by: Self.failedScanDelay)
            return
        }
        let place = page.nextEnding ?? EndingPlace(Ending(rawValue: moment.milliseconds + 1))
        // Never move backward, or a clock that was set back would cause duplicate notices.
        self.notices.place = place.ending < self.notices.place.ending ? self.notices.place : place
        if page.isComplete { self.notices.lookAt = self.now.instant.advanced(by: ExpiryNotices.interval) }
        let names = page.entries.map(\.name).filter { name in
            let owners = self.ring.owners(of: self.ring.partition(of: name.token))
            return owners.first { $0 == self.me || self.isReachable($0) } == self.me
        }
        if !names.isEmpty { self.event(.expired(names)) }
    }
}
