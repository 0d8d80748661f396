import GyreBase
import GyreMembership
public import GyreMessages
import GyreStorage
public import NIOCore

/// A request that waits until all regions have each other's writes.
final class Barrier {
    let target: ReplyTarget
    let deadline: Instant
    /// The buckets whose home region this barrier moves or confirms.
    let homes: [BucketRecord]
    var tag: UInt64 = 0
    var view: UInt64 = 0
    var askAt = Instant.start
    var waiting: [NodeID] = []
    /// The number of `Flush` rounds that remain. The second round delivers the writes that nodes made before they had
    /// received the data that the first round delivered.
    var flushesLeft = 2

    init(_ target: ReplyTarget, homes: [BucketRecord], until deadline: Instant) {
        self.target = target
        self.homes = homes
        self.deadline = deadline
    }
}

/// One node's part in a barrier: it waits until the other regions have the writes that it has accepted so far.
final class Flush {
    let asker: NodeID
    let tag: UInt64
    var askedAt: Instant
    /// The writes in flight that the flush waits for; nil once they have ended and the end position of the change log
    /// has been requested.
    var tags: [UInt64]?
    var end: UInt64?
    /// Whether the other owners in this cluster have received the writes that they had missed when `end` was set.
    var hasDeliveredCopies = false

    init(_ tag: UInt64, for asker: NodeID, tags: [UInt64], at now: Instant) {
        self.asker = asker
        self.tag = tag
        self.tags = tags
        self.askedAt = now
    }
}

/// Barriers, and their use to move a bucket's home (the only region that may write it). Under load the replication lag
/// never reaches zero, but a barrier still completes.
extension Node {
    mutating func beginBarrier(_ target: ReplyTarget, homes: [BucketRecord] = [], until deadline: Instant) {
        if self.regions.staged.records.isEmpty { return self.answer(target, .done) }
        guard self.regions.barriers.count < 16 || !homes.isEmpty else {
            return self.answer(target, .failed(.overloaded))
        }
        self.regions.barriers.append(Barrier(target, homes: homes, until: deadline))
    }

    mutating func continueBarriers() {
        let state = self.regions
        let now = self.now.instant
        if now >= state.secondAt || state.toldTables != self.buckets.table.hash ^ self.access.spread.table.hash {
            self.moveHomes()
            self.confirmHomes()
        }
        if state.mayOweCopies, self.puts.count + self.diskWork.count == 0, !self.hasUndeliveredCopies {
            state.mayOweCopies = false
        }
        for flush in state.flushes { self.continueFlush(flush) }
        for barrier in state.barriers {
            // Restart if the members have changed or a write may be missing from the change logs. In both cases, the
            // regions must compare their data again.
            let view = self.collectionView ^ state.losses
            if barrier.view != view {
                barrier.view = view
                barrier.flushesLeft = 2
                barrier.waiting = []
            }
            let isOver = barrier.waiting.isEmpty && barrier.flushesLeft == 0 || !self.isLinked
            if isOver || now >= barrier.deadline || self.draining {
                self.end(barrier, isPassed: isOver)
                continue
            }
            guard state.remotes.allSatisfy({ $0.view != nil }) else { continue }
            if barrier.waiting.isEmpty {
                barrier.tag = state.nextTag()
                barrier.waiting = self.collectors
                barrier.askAt = now
                barrier.flushesLeft -= 1
            }
            guard now >= barrier.askAt else { continue }
            barrier.askAt = now.advanced(by: .seconds(1))
            for node in barrier.waiting {
                self.tell(node, .flush(tag: barrier.tag, table: state.table.hash, homes: barrier.homes))
            }
        }
    }

    private mutating func end(_ barrier: Barrier, isPassed: Bool) {
        self.regions.barriers.removeAll { $0 === barrier }
        self.answer(barrier.target, isPassed ? .done : .failed(.timeout))
        for record in barrier.homes where isPassed && self.buckets.staged[record.name] == record {
            if record.properties.home?.isMoving == true {
                self.changeBucket(record.name, [.home(BucketHome(self.regions.name))], .nobody)
            } else {
                self.regions.confirmedHomes.insert(record)
                self.regions.sealingTable = nil
            }
        }
    }

    func onFlushed(_ tag: UInt64, by node: NodeID) {
        self.regions.barriers.first { $0.tag == tag }?.waiting.removeAll { $0 == node }
    }

    mutating func beginFlush(_ tag: UInt64, _ homes: [BucketRecord], for node: NodeID) {
        if let known = self.regions.flushes.first(where: { ($0.tag, $0.asker) == (tag, node) }) {
            known.askedAt = self.now.instant
        } else if self.regions.flushes.count < 1_024 {
            for home in homes { self.onBuckets(from: node, .records([home], wantsRest: false)) }
            let tags = self.tagsOfUnloggedWrites
            self.regions.flushes.append(Flush(tag, for: node, tags: tags, at: self.now.instant))
        }
    }

    private mutating func continueFlush(_ flush: Flush) {
        let state = self.regions
        flush.tags = flush.tags?.filter { self.isInFlight($0) }
        if flush.tags?.isEmpty ?? false {
            flush.tags = nil
            self.askLog(.note([], at: self.now.wall), .flush(flush))
        }
        if flush.end != nil, !state.mayOweCopies || !self.hasUndeliveredCopies { flush.hasDeliveredCopies = true }
        let isFilled = !state.remotes.contains { state.fills.isRunning(from: $0.record.name) }
        let isSent = state.remotes.allSatisfy {
            $0.outbox.acknowledged >= flush.end ?? .max && $0.note.compared == self.comparisonEpoch
        }
        let isOver = self.changeLog.isOn && !state.comparesAfterHints && flush.hasDeliveredCopies && isFilled && isSent
        if isOver { self.tell(flush.asker, .flushed(tag: flush.tag)) }
        if isOver || self.now.instant.since(flush.askedAt) > .seconds(5) { state.flushes.removeAll { $0 === flush } }
    }

    /// Whether another owner has missed a write that this node has yet to deliver.
    private var hasUndeliveredCopies: Bool {
        self.handoff.hasUndeliveredWrites
    }

    // MARK: - Homes

    private mutating func moveHomes() {
        let moving = BucketHome(self.regions.name, isMoving: true)
        guard self.peers.reachable.first == self.me, self.regions.barriers.allSatisfy(\.homes.isEmpty) else { return }
        let homes = self.buckets.table.records.filter { $0.properties.home == moving }
        if !homes.isEmpty { self.beginBarrier(.nobody, homes: homes, until: .distantFuture) }
    }

    /// Runs a barrier for the buckets whose home is this region, unless all are already confirmed.
    ///
    /// A bucket's first home, or a forced one, takes effect at once, while other regions may still be writing. Only a
    /// barrier shows that they have stopped, so that this region may move their list elements into segments.
    private mutating func confirmHomes() {
        let state = self.regions
        guard self.isLinked, state.barriers.allSatisfy(\.homes.isEmpty) else { return }
        let local = BucketHome(state.name)
        let homes = self.buckets.table.records.filter { $0.properties.home == local }
        state.confirmedHomes.formIntersection(homes)
        guard state.confirmedHomes.count < homes.count, self.collectorsMissing == 0 else { return }
        self.beginBarrier(.nobody, homes: homes, until: self.now.instant.advanced(by: .seconds(60)))
    }

    /// Returns the reason why a bucket cannot be written in this region, or nil if it can.
    public mutating func refusal(ofWritesTo bucket: ByteBuffer) -> Failure? {
        guard let home = self.buckets.table.properties(of: bucket)?.home else { return nil }
        // A removed region refuses writes even as the home, because the other regions may have chosen a new home.
        if !home.isMoving, home.region == self.regions.name, !self.regions.isRemoved {
            return self.isAwaitingLinks ? .notMember : nil
        }
        let records = self.regions.staged.records.filter { $0.region == home.region }
        let isRemoved = !records.isEmpty && records.allSatisfy(\.isRemoved)
        // A control character would break a Redis error or a log line.
        let name = bucket.readableBytesView.map { $0 < 0x20 || $0 == 0x7F ? UInt8(ascii: "?") : $0 }
        return .readOnly(
            isRemoved ? BucketHome(home.region, isRemoved: true) : home, bucket: String(decoding: name, as: UTF8.self))
    }

    /// The home to store for a bucket when an operator requests `wanted`. `known` is the bucket's current home.
    func home(_ wanted: BucketHome, of bucket: BucketName, after known: BucketHome?) throws(Failure) -> BucketHome {
        if let cause = self.regions.removal {
            throw .badRequest(
                "\(cause.text(for: self.regions.name)), so a bucket cannot have a home region. "
                    + "To make the bucket writable, run: "
                    + "gyre bucket set \(bucketArgument(bucket.bytes.readableBytesView)) home=none"
            )
        }
        let regions =
            self.regions.table.records.isEmpty ? [] : [self.regions.name] + self.regions.remoteRecords.map(\.region)
        guard regions.contains(wanted.region) else {
            throw .badRequest("region \(wanted.region) is not linked; 'gyre region list' shows the linked regions")
        }
        guard wanted.isMoving, let known, regions.contains(known.region) || known.isMoving else {
            return BucketHome(wanted.region)
        }
        if known.region == wanted.region { return known }
        guard self.collectorsMissing == 0 else {
            throw .badRequest(
                "cannot move the home region unless all nodes in all regions are up; "
                    + "use --force to move it without waiting for their writes"
            )
        }
        return wanted
    }
}
