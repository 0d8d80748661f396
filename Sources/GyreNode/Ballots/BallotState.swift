import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// A node's state for strict keys (docs/internals/strict-keys.md).
struct BallotState {
    /// Work that is postponed to the end of the step, so that handlers do not call each other recursively.
    enum Deferred {
        /// A request that never reached the disk is refused.
        case storage(UInt64, StorageRefusal)
        /// This node, as an owner, cannot serve the read or the confirmation for its own lock operation with this tag.
        case lockRefused(UInt64)
        /// This node, as an owner, has rejected the ballot of its own lock operation with this tag as too low.
        case outbid(UInt64)
        /// The `SET` that held the lock of this key has ended.
        case setEnded(ObjectName, hasFailed: Bool)
        /// The write of the current batch of the `SetQueue` with this number has ended with this response.
        case batchEnded(UInt64, ClientResponse)
        /// The verification of the merge with this tag has ended. The record that it read is nil if it failed.
        case verified(UInt64, ByteBuffer?)
    }

    var counter: BallotCounter
    var promises: [ObjectName: Promise] = [:]
    var pendingWrites = PendingWrites()
    var verifications = Verifications()
    var sets = SetQueues()
    /// For each key, the locked get whose result further gets may share.
    var sharedGets: [ObjectName: SharedGet] = [:]
    var deferred: [Deferred] = []
    /// The promises that this node has forgotten and that may still be open; nil if there are none.
    var openFloor: OpenFloor?
    var failedSets = FailedSets()

    init(counter: BallotCounter) {
        self.counter = counter
        self.openFloor = counter.promiseFloor > .zero ? OpenFloor(ballot: counter.promiseFloor) : nil
    }
}

extension Node {
    mutating func continueBallots() {
        let work = self.ballots.deferred
        self.ballots.deferred = []
        for item in work {
            switch item {
            case .storage(let tag, let refusal):
                self.onStorage(StorageReply(tag: StorageTag(rawValue: tag), outcome: .refused(refusal)))
            case .lockRefused(let tag): self.onLockRefused(by: self.me, tag)
            case .outbid(let tag): self.onOutbid(tag)
            case .setEnded(let name, let hasFailed): self.continueSets(of: name, afterFailure: hasFailed)
            case .batchEnded(let number, let response): self.onBatchEnded(number, response)
            case .verified(let tag, let record): self.onVerified(tag, record)
            }
        }
    }

    mutating func checkBallotInvariants() throws(InvariantViolation) {
        try require(self.ballots.deferred.isEmpty, "work for a strict key is left over at the end of a step")
        try self.ballots.sets.checkInvariants()
        var lockingSets = 0
        self.puts.visit { if $0.holdsLock { lockingSets += 1 } }
        try requireTotal("plain SETs that hold a lock", self.ballots.sets.lockingCount, recounted: lockingSets)
        try require(lockingSets > 0 || self.ballots.sets.waitingReads.isEmpty, "a read waits for no SET")
        guard self.ballots.promises.count <= InvariantViolation.scanMax else { return }
        for (name, promise) in self.ballots.promises {
            try require(!promise.isEmpty, "an empty promise is kept")
            try require(promise.merges.isEmpty || self.holdsBackMerges(of: name), "a merge waits for no lock")
            guard let current = promise.current else { continue }
            try require(
                self.locks.grants.isGranted(current.grant, of: current.holder, for: name),
                "a promise is open although its lock has ended")
            try require(current.ballot > promise.earlier, "a promise is lower than an earlier one")
        }
    }
}
