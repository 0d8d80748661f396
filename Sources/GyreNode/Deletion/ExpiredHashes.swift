import GyreBase
import GyreStorage

/// The search of the expiry index for hashes whose fields have all expired.
///
/// An entry is only a hint. The executor reads the hash under its lock, and makes it expire if it is still empty. The
/// first reachable owner does that at once. If the entry is still there after `retryDelay`, every owner tries.
struct ExpiredHashes {
    /// The position of the first entry for a hash.
    static let first = EndingPlace(Ending(fieldsEnd: 0))
    private static let countMax = 512
    private static let retryDelay = TimeSpan.seconds(5)

    /// The lowest position at which there may be an entry that has not been listed; nil if there is none.
    private var next: EndingPlace?
    private var isListing = false
    private var retryAt: Instant?
    /// Whether the search has started again from `first`, and has not yet reached the present.
    private(set) var isRetrying = false
    /// The hashes that the executor has yet to take. The search pauses until it has.
    var found: [ObjectName] = []

    mutating func expectEntries(from place: EndingPlace) {
        if self.next.map({ place.ending <= $0.ending }) ?? true { self.next = EndingPlace(place.ending) }
    }

    /// Returns the next query, if one is due.
    mutating func beginListing(at now: Now) -> EndingRange? {
        guard !self.isListing, self.found.isEmpty else { return nil }
        if let retryAt = self.retryAt, now.instant >= retryAt, !self.isRetrying {
            self.retryAt = nil
            self.isRetrying = true
            self.next = Self.first
        }
        let present = Ending(fieldsEnd: now.wall.milliseconds)
        guard let place = self.next, place.ending <= present else { return nil }
        self.next = nil
        self.isListing = true
        return .passed(from: place, before: WallTime(milliseconds: present.rawValue), countMax: Self.countMax)
    }

    /// `page` is nil if the index could not be read.
    mutating func endListing(_ page: ObjectPage?, at now: Instant) {
        self.isListing = false
        if page?.isComplete ?? true { self.isRetrying = false }
        if page?.entries.isEmpty != true { self.retryAt = self.retryAt ?? now.advanced(by: Self.retryDelay) }
        guard let place = page?.nextEnding else { return }
        if self.next.map({ place.ending < $0.ending }) ?? true { self.next = place }
    }
}
