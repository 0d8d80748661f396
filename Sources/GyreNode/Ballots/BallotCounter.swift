import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Issues a node's ballots, and leases a ceiling for them on disk. After a restart, that ceiling stands in for the
/// promises that the node has forgotten.
///
/// The counter is in nanoseconds. It exceeds every ballot that the node has seen, is never behind the cluster time, and
/// advances with the monotonic clock. Safety does not depend on these clocks: a low ballot only costs a second attempt.
struct BallotCounter {
    /// The distance from a ballot to the new ceiling leased for it. The lease is renewed when half of this distance
    /// remains.
    private static let leaseSpan: UInt64 = 2_000_000_000
    /// The counter is sent to the other nodes if it is this far ahead of the cluster time.
    private static let leadMax: UInt64 = 50_000_000

    private let proposer: UInt64
    private var lastIssued: UInt64 = 0
    /// The counter had this value at `anchoredAt`.
    private var anchor: UInt64
    private var anchoredAt: Instant

    /// The highest leased ballot number on disk. After a restart, `promiseFloor` is at least this.
    private(set) var ceiling: UInt64
    private var requestedCeiling: UInt64
    /// A ballot that counts as promised for every key, in place of the promises that this node has forgotten.
    private(set) var promiseFloor: WriteBallot
    /// A new ballot must exceed this, because the tombstone of a write with this ballot may have been removed.
    private var tombstoneFloor = WriteBallot.zero

    /// `document` contains the last ceiling that an earlier incarnation stored. `incarnation` identifies this run of
    /// the node.
    init(document: ByteBuffer?, incarnation: UInt64, at now: Instant) {
        let ceiling = document.flatMap { $0.getInteger(at: $0.readerIndex, as: UInt64.self) } ?? 0
        self.proposer = incarnation & ~1
        self.anchor = ceiling
        self.anchoredAt = now
        self.ceiling = ceiling
        self.requestedCeiling = ceiling
        self.promiseFloor = ceiling == 0 ? .zero : WriteBallot(number: ceiling, proposer: .max)
    }

    /// The ballot that every new proposal must exceed.
    var floor: WriteBallot { max(self.promiseFloor, self.tombstoneFloor) }

    /// Whether this node has ever issued or promised a ballot.
    var isInUse: Bool { self.lastIssued > 0 || self.requestedCeiling > 0 }

    /// The counter's current value.
    mutating func reading(at now: Now) -> UInt64 {
        self.observe(BallotClock.number(at: now.wall), at: now.instant)
        return max(self.advanced(to: now.instant), self.lastIssued)
    }

    /// Whether the counter is so far ahead of the cluster time that the other nodes must be told its value.
    mutating func isAhead(at now: Now) -> Bool {
        self.reading(at: now) > BallotClock.number(at: now.wall) + Self.leadMax
    }

    /// A ballot that is higher than all that this node has issued or seen.
    mutating func issue(at now: Now) -> WriteBallot {
        self.lastIssued = Self.sum(self.reading(at: now), 1)
        return WriteBallot(number: self.lastIssued, proposer: self.proposer)
    }

    /// Advances the counter to a number that was seen elsewhere.
    mutating func observe(_ number: UInt64, at now: Instant) {
        guard number > self.advanced(to: now) else { return }
        self.anchor = number
        self.anchoredAt = now
    }

    /// Returns a new ceiling to store, which covers `ballot` and the next ballots. Returns nil if the last requested
    /// ceiling is high enough.
    mutating func lease(for ballot: WriteBallot) -> UInt64? {
        guard self.requestedCeiling < Self.sum(ballot.number, Self.leaseSpan / 2) else { return nil }
        self.requestedCeiling = Self.sum(ballot.number, Self.leaseSpan)
        return self.requestedCeiling
    }

    mutating func onLeased(_ ceiling: UInt64) { self.ceiling = max(self.ceiling, ceiling) }

    mutating func raisePromiseFloor(to ballot: WriteBallot) { self.promiseFloor = max(self.promiseFloor, ballot) }

    mutating func raiseTombstoneFloor(to ballot: WriteBallot) { self.tombstoneFloor = max(self.tombstoneFloor, ballot) }

    private func advanced(to now: Instant) -> UInt64 {
        Self.sum(self.anchor, UInt64(clamping: now.since(self.anchoredAt).nanoseconds))
    }

    private static func sum(_ a: UInt64, _ b: UInt64) -> UInt64 { a > .max - b ? .max : a + b }
}

extension Node {
    /// Asks the disk for a ceiling above `ballot`, unless it has been asked already.
    mutating func leaseBallots(upTo ballot: WriteBallot) {
        guard let ceiling = self.ballots.counter.lease(for: ballot) else { return }
        let tag = self.diskTag(.ballotLease(ceiling: ceiling))
        self.store(.keep(tag, document: .ballots, ByteBuffer(integer: ceiling)))
    }

    /// The disk has stored a ceiling.
    mutating func onBallotsLeased(_ ceiling: UInt64) {
        self.ballots.counter.onLeased(ceiling)
        for name in self.ballots.promises.filter({ !$0.value.reads.isEmpty }).keys.sorted() {
            self.continuePromisedReads(of: name)
        }
    }

    /// Makes later ballots exceed the ballot of `tombstone`. This node may remove the tombstone while another owner
    /// still stores it.
    mutating func noteRemovable(_ tombstone: Siblings) {
        guard let cluster = self.clusterID, tombstone.ballots[cluster] > .zero else { return }
        self.raiseBallotFloor(to: tombstone.ballots[cluster])
    }

    /// Makes this node coordinate and promise only ballots above `ballot`, even after a restart.
    mutating func raiseBallotFloor(to ballot: WriteBallot) {
        self.ballots.counter.observe(ballot.number, at: self.now.instant)
        self.ballots.counter.raiseTombstoneFloor(to: ballot)
        self.leaseBallots(upTo: ballot)
    }

    /// Sends this node's ballot counter to a peer, so that the peer's next ballots are high enough. `tag` identifies
    /// the peer's locked read, if any.
    mutating func tellBallotCounter(to node: NodeID, tag: UInt64 = 0) {
        let counter = self.ballots.counter.reading(at: self.now)
        self.send(node, .lock(.outbid(tag: tag, counter: counter)))
    }

    /// Sends a peer this node's ballot counter if it is ahead of the cluster time, as it is after a quick restart.
    mutating func shareBallotCounter(with node: NodeID) {
        guard self.ballots.counter.isInUse, self.ballots.counter.isAhead(at: self.now) else { return }
        self.tellBallotCounter(to: node)
    }
}
