import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// An owner's promises for one key that exceed the key's stored ballot, and the requests that wait for its lock.
struct Promise {
    /// The promise to the present holder of the lock.
    struct Current {
        let holder: NodeID
        let grant: UInt64
        /// The tag of the holder's latest read. Its confirmation uses the same tag.
        let tag: UInt64
        let ballot: WriteBallot
        /// The highest ballot under which the holder may leave a write with an unknown outcome. For a transaction,
        /// whose outcome is always decided, this equals `ballot`.
        let lastBallot: WriteBallot
        /// Whether the promise outlives the lock.
        var isFirm: Bool
    }

    /// The state of the promise after a write has completed.
    enum State {
        case ended
        case hasWaitingReads
        case idle
    }

    /// Above this many keys, the promises of ended locks are replaced by one promise for all keys.
    static let countMax = 65_536

    var current: Current?
    /// The highest `lastBallot` of a lock that has ended, until the stored ballot reaches it.
    var earlier = WriteBallot.zero
    /// The holder's reads that wait for earlier writes, or for the ballot lease to reach the disk.
    var reads: [PromiseRequest] = []
    /// Records from nodes other than the holder, which wait for the end of the lock.
    var merges: [BallotMerge] = []

    var isEmpty: Bool { self.current == nil && self.earlier == .zero && self.merges.isEmpty }

    /// Ends the promise to the holder. If `isFirm` is set, its ballot is kept in `earlier`.
    mutating func endCurrent() {
        if let current = self.current, current.isFirm { self.earlier = max(self.earlier, current.lastBallot) }
        self.current = nil
    }

    /// Updates the promise after a disk write. `stored` is the write's ballot, or nil if the record has not reached it.
    mutating func onWritten(_ stored: WriteBallot?) -> State {
        // A promise need not be remembered once the stored ballot is at least as high.
        if let stored {
            if stored >= self.earlier { self.earlier = .zero }
            if let current = self.current, stored >= current.lastBallot { self.current?.isFirm = false }
        }
        if self.isEmpty { return .ended }
        return self.reads.isEmpty ? .idle : .hasWaitingReads
    }
}

/// The owner's side of a locked read of a strict key (docs/internals/strict-keys.md).
extension Node {
    /// Handles a lock holder's request to read the key and to get a promise for its ballot. The holder may be this
    /// node.
    mutating func onPromise(from node: NodeID, _ request: PromiseRequest) {
        let name = request.name
        let grant = if case .held(let number) = request.grant { number } else { request.tag }
        if node != self.me, self.isForeign(name.token) { self.tellRing(to: node, wantsRest: true) }
        guard self.locks.grants.isGranted(grant, of: node, for: name), self.mayPromise(for: name),
            node == self.me || self.inFlight < self.options.inFlightMax
        else { return self.refuse(request, of: node) }

        var promise = self.ballots.promises[name] ?? Promise()
        var isFirm = request.isFirm
        if let current = promise.current {
            // A repeated or late message must not lower the promise.
            guard request.ballot >= current.ballot else { return }
            if request.ballot == current.ballot { isFirm = isFirm || current.isFirm } else { promise.endCurrent() }
        }
        guard request.ballot > max(promise.earlier, self.ballots.counter.floor) else {
            if node == self.me { return self.ballots.deferred.append(.outbid(request.tag)) }
            return self.tellBallotCounter(to: node, tag: request.tag)
        }
        let lastBallot = self.locks.grants.holder(of: name) != nil ? request.ballot : request.ballot.second
        promise.current = Promise.Current(
            holder: node, grant: grant, tag: request.tag, ballot: request.ballot, lastBallot: lastBallot, isFirm: isFirm
        )
        self.ballots.counter.observe(request.ballot.number, at: self.now.instant)
        self.leaseBallots(upTo: request.ballot)
        if self.mayRead(name, promising: request.ballot) {
            self.read(request, for: node, earlier: promise.earlier)
        } else if !promise.reads.contains(request) {
            promise.reads.append(request)
        }
        self.ballots.promises[name] = promise
    }

    /// Whether this node may make promises for the key. It must be an owner that has every record it has accepted, and
    /// that can keep its promises.
    func mayPromise(for name: ObjectName) -> Bool {
        self.clusterID != nil && !self.isRebuilding(name.token) && !self.isForeign(name.token)
            && !self.lacksMajority(for: name.token)
    }

    /// Promises a ballot to a transaction that holds the lock and is about to vote. Returns false if the ballot is too low.
    ///
    /// The promise needs no lease on disk. A restart before the vote ends the lock, and a prepared lock survives it.
    mutating func promiseTentatively(_ ballot: WriteBallot, for name: ObjectName, to part: Participation) -> Bool {
        var promise = self.ballots.promises[name] ?? Promise()
        if let current = promise.current { return current.ballot == ballot }
        guard ballot > max(promise.earlier, self.ballots.counter.floor) else { return false }
        promise.current = Promise.Current(
            holder: part.id.coordinator, grant: part.id.number, tag: part.id.number, ballot: ballot, lastBallot: ballot,
            isFirm: false)
        self.ballots.promises[name] = promise
        self.ballots.counter.observe(ballot.number, at: self.now.instant)
        return true
    }

    /// Whether this node has promised `ballot` to the current holder of the key's lock.
    func hasPromised(_ ballot: WriteBallot, for name: ObjectName) -> Bool {
        self.ballots.promises[name]?.current?.ballot == ballot.first
    }

    /// Ends a grant together with its promise, because the holder has no undecided proposal.
    mutating func withdrawGrant(_ tag: UInt64, of holder: NodeID, for name: ObjectName) {
        if let index = self.ballots.promises.index(forKey: name),
            let current = self.ballots.promises.values[index].current, current.holder == holder, current.grant == tag
        {
            self.ballots.promises.values[index].current?.isFirm = false
        }
        self.endGrant(tag, of: holder, for: name)
    }

    /// Closes the promise of a lock that has ended, and passes on the records that waited for it. This must happen before
    /// the next holder reads.
    mutating func closePromise(of name: ObjectName) {
        guard !self.ballots.promises.isEmpty, var promise = self.ballots.promises.removeValue(forKey: name) else {
            return
        }
        if let current = promise.current {
            guard !self.locks.grants.isGranted(current.grant, of: current.holder, for: name) else {
                self.ballots.promises[name] = promise
                return
            }
            for request in promise.reads { self.refuse(request, of: current.holder) }
            promise.reads = []
            promise.endCurrent()
        }
        let merges = promise.merges
        promise.merges = []
        if !promise.isEmpty {
            self.ballots.promises[name.copied] = promise
            self.foldPromises()
        }
        for merge in merges { self.submit(merge) }
    }

    /// Replaces the promises of ended locks by one promise for all keys, if there are too many of them.
    private mutating func foldPromises() {
        guard self.ballots.promises.count - self.locks.grants.count > Promise.countMax else { return }
        let highest = self.ballots.promises.values.lazy.map(\.earlier).max() ?? .zero
        self.ballots.counter.raisePromiseFloor(to: highest.first)
        self.ballots.openFloor = OpenFloor(ballot: max(highest, self.ballots.counter.promiseFloor.second))
        self.ballots.promises = self.ballots.promises.filter { $0.value.current != nil || !$0.value.merges.isEmpty }
    }

    /// The disk has answered a write to a strict key.
    mutating func onPendingWrite(_ write: PendingWrites.Write, _ outcome: StorageOutcome) {
        // Log the rollback: a change feed reader that reached only this owner may have seen the dropped version.
        if case .merged(_, _, let change?) = outcome, change.effect == .rollback { self.logChange(of: write.name) }
        guard !self.ballots.promises.isEmpty, let index = self.ballots.promises.index(forKey: write.name) else {
            return
        }
        switch self.ballots.promises.values[index].onWritten(outcome.hasStoredBallot ? write.ballot : nil) {
        case .ended: self.ballots.promises.remove(at: index)
        case .hasWaitingReads: self.continuePromisedReads(of: write.name)
        case .idle: break
        }
    }

    /// Begins the holder's reads if nothing is left to wait for.
    mutating func continuePromisedReads(of name: ObjectName) {
        guard let promise = self.ballots.promises[name], let current = promise.current,
            self.mayRead(name, promising: current.ballot)
        else { return }
        self.ballots.promises[name]?.reads = []
        for request in promise.reads { self.read(request, for: current.holder, earlier: promise.earlier) }
    }

    /// Whether a promised read may begin. It must see every write that was accepted before the promise, and
    /// `BallotCounter.ceiling` must cover the promised ballot.
    private func mayRead(_ name: ObjectName, promising ballot: WriteBallot) -> Bool {
        ballot.number <= self.ballots.counter.ceiling && !self.ballots.pendingWrites.contains(name)
    }

    private mutating func read(_ request: PromiseRequest, for node: NodeID, earlier: WriteBallot) {
        let depth: ReadDepth =
            switch request.depth {
            case .digest: .digest
            case .record: .record
            case .tail(let mark): .tail(after: mark)
            }
        let promised = max(earlier, self.openFloor(at: request.name.token))
        guard node == self.me else { return self.read(request.name, depth, for: node, request.tag, promised: promised) }
        self.notePromise(promised, forRead: request.tag)
        self.store(.read(StorageTag(rawValue: request.tag), request.name, depth))
    }

    private mutating func refuse(_ request: PromiseRequest, of node: NodeID) {
        if node == self.me { return self.ballots.deferred.append(.lockRefused(request.tag)) }
        self.send(node, .fetched(tag: request.tag, self.isLostEverywhere(request.name.token) ? .corrupt : .overloaded))
    }
}

extension StorageOutcome {
    /// Whether the record on disk has at least the ballot of the write. A delete of a missing key stores nothing.
    fileprivate var hasStoredBallot: Bool {
        switch self {
        case .updated(_, _, _, let change): change != nil
        case .merged: true
        default: false
        }
    }
}
