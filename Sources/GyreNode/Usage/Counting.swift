import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// A node's key counts, and the state of the work that keeps them accurate.
struct UsageState {
    /// The number of entries that one scan of the expiry index reads. Their records are not read.
    static let lookMax = 1_024
    /// The maximum number of requests that wait for a scan. Further ones are refused as overloaded.
    static let askersMax = 1_024

    var table: UsageTable
    /// The time up to which the current scan finds expired keys. Nil if no scan is running.
    var moment: WallTime?
    /// After a failed scan of the index, only a request starts another one before this time.
    var retryAt = Instant.start
    /// The requests for counts. Each waits until the keys that had expired when it arrived are no longer counted.
    var askers: [(bucket: ByteBuffer, target: ReplyTarget, at: WallTime)] = []
    /// When the current rescan for the largest keys began. The next one may begin at `refillAt`.
    var refillBegan: Instant?
    var refillAt = Instant.start

    init(shape: MerkleShape) { self.table = UsageTable(shape: shape) }
}

/// Maintains and reports the key counts (docs/internals/storage.md#counting-keys).
extension Node {
    /// Subtracts expired keys from the counts, and answers the requests that have waited for this.
    mutating func continueUsage() {
        if let began = self.usage.refillBegan, self.usage.table.wanted.isEmpty {
            // Rescans take at most a twentieth of the time, however often the largest keys are requested.
            self.usage.refillAt = self.now.instant.advanced(by: self.now.instant.since(began) * 20)
            self.usage.refillBegan = nil
        }
        if self.usage.moment == nil, self.now.instant >= self.usage.retryAt || !self.usage.askers.isEmpty,
            let range = self.usage.table.nextLook(at: self.now.wall, countMax: UsageState.lookMax)
        {
            self.usage.moment = self.now.wall
            self.store(.endings(self.diskTag(.expiredCounts), range))
        }
        self.answerCounts()
    }

    /// Handles a page of expired keys from the expiry index.
    mutating func onExpiredCounted(_ outcome: StorageOutcome) {
        guard let moment = self.usage.moment.take() else { return }
        guard case .listed(let page) = outcome else {
            self.usage.retryAt = self.now.instant.advanced(by: Self.failedScanDelay)
            let askers = self.usage.askers
            self.usage.askers = []
            for asker in askers { self.answer(asker.target, .failed(.corrupt)) }
            return
        }
        self.usage.table.onLooked(page, at: moment)
        self.answerCounts()
        if !page.isComplete || !self.usage.askers.isEmpty { self.continueUsage() }
    }

    /// Handles a request for `KeyCounts`, after the transactions that preceded it have ended.
    mutating func countKeys(of bucket: ByteBuffer, _ target: ReplyTarget) {
        guard self.usage.askers.count < UsageState.askersMax else { return self.answer(target, .failed(.overloaded)) }
        self.usage.askers.append((bucket, target, self.now.wall))
        self.continueUsage()
    }

    private mutating func answerCounts() {
        while let asker = self.usage.askers.first, min(asker.at, self.now.wall).milliseconds < self.usage.table.soonest
        {
            self.usage.askers.removeFirst()
            if self.isNoMember {
                self.answer(asker.target, .failed(.notMember))
            } else {
                self.answer(asker.target, .inquired(self.keyCounts(of: asker.bucket).encoded))
            }
        }
    }

    /// Returns the current key counts of `bucket`. They still include keys that have expired since the last tick, and
    /// exclude the writes of prepared transactions.
    mutating func keyCounts(of bucket: ByteBuffer) -> KeyCounts {
        var counts: [KeyCounts.Count?] = []
        let isCurrent = !self.isCatchingUp(self.me)
        for partition in 0..<self.options.partitionCount {
            var sum = Usage()
            var isShared = false
            let isKnown = self.visitUsage(of: partition, only: bucket) { row, usage in
                sum.add(usage)
                if row != bucket { isShared = true }
            }
            // Listings and clears skip an empty partition, so a disputed clock must not make one appear empty.
            let isDoubtful = self.isTimeDisputed && sum.keys == 0 && sum.bytes > 0
            let isExact = isCurrent && isKnown && !isShared && !isDoubtful && sum.keys >= 0
            counts.append(isExact ? KeyCounts.Count(keys: sum.keys, mark: sum.mark) : nil)
        }
        let owners = self.ring.members.map(\.node).filter { $0 != self.me && self.isReachable($0) }
        return KeyCounts(ring: self.ring.hash, needed: self.neededToList(bucket), owners: owners, counts: counts)
    }
}
