import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The counts of a node, and the work that keeps them true. A value inside the node.
struct UsageState {
    /// Entries of the index that one look takes; their records are not read.
    static let lookMax = 1_024
    /// Questions that wait for a look; more are refused as overloaded.
    static let askersMax = 1_024

    var table: UsageTable
    /// What the look under way is about.
    var moment: WallTime?
    /// After a failed scan of the index, only a request starts another one before this time.
    var retryAt = Instant.start
    /// Who waits until no key counts that had expired when they asked.
    var askers: [(bucket: ByteBuffer, target: ReplyTarget, at: WallTime)] = []
    /// Since when partitions are scanned for their largest keys alone, and when that may begin again.
    var refillBegan: Instant?
    var refillAt = Instant.start

    init(shape: MerkleShape) { self.table = UsageTable(shape: shape) }
}

/// Keeping the counts of keys true, and telling them (docs/internals/storage.md#counting-keys).
extension Node {
    /// Writes the counts down for the next life, which takes them for true where the hash trees are still the same.
    mutating func checkpointUsage() {
        let forest = self.trees.forest
        // Without counts, the next start scans all objects. A restart therefore does not hide the damage.
        let table = self.disk.isDamaged ? UsageTable(shape: forest.shape) : self.usage.table
        let document = table.document { forest.root(of: $0) }
        self.store(.keep(self.diskTag(.note), document: .usage, document))
    }

    /// Takes keys out of the counts that have expired, and answers who has waited for that.
    mutating func continueUsage() {
        if let began = self.usage.refillBegan, self.usage.table.wanted.isEmpty {
            // A twentieth of the time at most, however often somebody asks.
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

    /// The index has named keys that have expired.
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

    /// Somebody asks for `KeyCounts`, and the transactions are over that were here before.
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

    /// The counts as they are now. They include keys that have expired since the last tick, and no prepared writes.
    mutating func keyCounts(of bucket: ByteBuffer) -> KeyCounts {
        var counts: [KeyCounts.Count?] = []
        for partition in 0..<self.options.partitionCount {
            var sum = Usage()
            var isShared = false
            let isKnown = self.visitUsage(of: partition, only: bucket) { row, usage in
                sum.add(usage)
                if row != bucket { isShared = true }
            }
            // Listings and clears skip an empty partition, so a disputed clock must not make one appear empty.
            let isDoubtful = self.isTimeDisputed && sum.keys == 0 && sum.bytes > 0
            let isExact = isKnown && !isShared && !isDoubtful && sum.keys >= 0
            counts.append(isExact ? KeyCounts.Count(keys: sum.keys, mark: sum.mark) : nil)
        }
        let owners = self.ring.members.map(\.node).filter { $0 != self.me && self.isReachable($0) }
        return KeyCounts(ring: self.ring.hash, needed: self.neededToList(bucket), owners: owners, counts: counts)
    }
}
