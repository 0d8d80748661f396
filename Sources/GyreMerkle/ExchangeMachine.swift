public import GyreBase

/// The initiator's side of an exchange, which finds the objects of a partition that differ from another owner's (Dynamo
/// §4.7).
///
/// The machine compares the root, the inner nodes and then the leaves. It groups the differing leaves into *runs*,
/// which may span empty leaves. Both sides list each run page by page, and the pages are compared. Objects that only
/// the peer has are pulled, objects that only the local node has are pushed, and differing objects are reconciled. If
/// the local partition is nearly empty, the machine may copy it from the peer instead (`CopyProgress`).
///
/// The caller performs each `Step` and passes in the response. An unexpected or invalid response ends the exchange.
/// After the end, every input returns `wait`.
///
/// The exchange terminates whatever the peer sends, because every page but the last must have a new name, and the
/// number of pages is limited. The machine stores one page per side, up to 1,024 leaf indexes, and which leaves are
/// empty. Trees and stores may change during the exchange. At worst, an object is repaired needlessly or left to the
/// next exchange. Not shared between threads.
public struct ExchangeMachine: Sendable {
    /// The caller's next action.
    public enum Step: Equatable, Sendable {
        /// Do nothing. Responses are in flight, or the exchange has ended.
        case wait
        /// Send the local root to the peer, and pass the response to `onRoot`.
        case askRoot(UInt64)
        /// Ask the peer for the leaves under these inner nodes (bit 0 is node 0), and pass them to `onLeaves`.
        case askLeaves(mask: UInt32)
        /// List `own` in the local store and call `onLocalKeys`. Ask the peer to list `peer` and call `onPeerKeys`. At
        /// least one of the two is not nil.
        case list(own: Listing?, peer: Listing?)
        /// Fetch the objects in `pull` from the peer, send it those in `push`, and do both for those in `reconcile`.
        /// Then call `onSettled`. At least one list is not empty.
        case settle(pull: [ObjectName], push: [ObjectName], reconcile: [ObjectName])
        /// Ask the peer for a page of objects with their records, and pass it to `onCopy`.
        case copy(Listing)
        /// Merge the records of the page that was passed to `onCopy`, and then call `onMerged`.
        case merge
        /// The exchange has compared everything.
        case done(ExchangeSummary)
        /// The exchange has ended early.
        case failed(ExchangeFailure)
    }

    /// The default number of entries per page.
    public static let pageMaxDefault = 256
    /// The default limit on pages per side and exchange, which allows 16 million objects.
    public static let pagesMaxDefault = 65_536
    /// The maximum number of leaves in a run. With one object per leaf, a run fills about one page.
    public static let runLeavesMax = 256

    private enum Phase: Sendable {
        case idle
        case root
        case leaves(mask: UInt32)
        case copying(CopyProgress)
        case listing
        case settling
        case ended
    }

    /// The state of one side's listing of the current run.
    private struct Side: Sendable {
        /// The entries that were received but not compared yet.
        var entries: ArraySlice<KeyEntry> = []
        /// The last name listed.
        var last: ObjectName?
        /// Whether the last page has been received.
        var isComplete = false
        /// Whether a page request is in flight.
        var isAsked = false
        /// Whether another page is needed, because all received entries have been compared.
        var isHungry: Bool { self.entries.isEmpty && !self.isComplete }

        mutating func take(_ page: KeyPage) {
            self.entries = page.entries[...]
            self.last = page.entries.last?.name ?? self.last
            self.isComplete = page.complete
            self.isAsked = false
        }
    }

    /// The next name in storage order, and which side has it.
    private enum Head {
        case local(ObjectName)
        case peer(ObjectName)
        case both(ObjectName, isEqual: Bool)
    }

    /// The index of the partition being compared.
    public let partition: Int
    /// The maximum number of entries per page, on both sides.
    public let pageMax: Int
    /// A run of differing leaves may span gaps of this many equal leaves. On a high-latency link, listing them is
    /// cheaper than another request.
    public var gapMax = 0

    private let shape: MerkleShape
    private let pagesMax: Int
    private let copyLeavesMax: Int?
    private var phase = Phase.idle
    private var summary = ExchangeSummary()
    /// The leaves to compare, unless all are compared.
    private var onlyLeaves: LeafSet?
    /// The leaves that differ, ascending.
    private var leaves: [Int] = []
    /// For each leaf, whether it is empty on both sides. A run may span such leaves, because listing them is free.
    private var leavesEmpty: [Bool] = []
    /// How many of `leaves` are in the current run or in runs before it.
    private var leavesListed = 0
    /// The leaves of the current run. `runLeaves` is the corresponding range of indexes into `leaves`.
    private var run = 0..<0
    private var runLeaves = 0..<0
    /// For each leaf of `run`, whether one of its objects differed.
    private var leavesExplained: [Bool] = []
    private var pages = 0
    private var local = Side()
    private var peer = Side()

    /// Creates an exchange that lists at most `pagesMax` pages of `pageMax` entries. It copies the whole partition from
    /// the peer if at most `copyLeavesMax` local leaves are non-empty. Pass nil to disable copying, for an exchange
    /// that only counts differences, only sends, or covers a subset of the objects.
    public init(
        shape: MerkleShape, partition: Int, copyLeavesMax: Int? = nil, pageMax: Int = Self.pageMaxDefault,
        pagesMax: Int = Self.pagesMaxDefault
    ) {
        precondition((0..<shape.partitionCount).contains(partition), "partition \(partition)")
        precondition(pageMax >= 1, "pages of \(pageMax)")
        precondition(pagesMax >= 1, "\(pagesMax) pages")
        self.shape = shape
        self.partition = partition
        self.pageMax = pageMax
        self.pagesMax = pagesMax
        self.copyLeavesMax = copyLeavesMax
    }

    /// True once `done` or `failed` was returned.
    public var hasEnded: Bool {
        if case .ended = self.phase { return true }
        return false
    }

    // MARK: - Inputs

    /// Starts the exchange with the local `root`.
    public mutating func start(root: UInt64) -> Step {
        guard case .idle = self.phase else { return self.refuse(.outOfPlace) }
        self.phase = .root
        return .askRoot(root)
    }

    /// Starts an exchange that compares only these leaves, of which there must be at least one.
    public mutating func start(leaves: LeafSet) -> Step {
        guard case .idle = self.phase else { return self.refuse(.outOfPlace) }
        precondition(!leaves.isEmpty, "no leaves to compare")
        self.onlyLeaves = leaves
        self.phase = .leaves(mask: leaves.innerMask)
        return .askLeaves(mask: leaves.innerMask)
    }

    /// Handles the peer's response to `askRoot`. `own` is the current local tree.
    public mutating func onRoot(_ answer: RootAnswer, own local: MerkleTree) -> Step {
        guard case .root = self.phase else { return self.refuse(.outOfPlace) }
        switch answer {
        case .notReady: return self.refuse(.notReady)
        case .same: return self.finish()
        case .inners(let theirs):
            guard theirs.count == MerkleShape.fanOut else {
                return self.refuse(.wrongCount(count: theirs.count, wanted: MerkleShape.fanOut))
            }
            var mask: UInt32 = 0
            for (inner, pair) in zip(local.inners, theirs).enumerated() where pair.0 != pair.1 {
                mask |= 1 << UInt32(inner)
            }
            // The trees may have become equal since the roots were compared.
            guard mask != 0 else { return self.finish() }
            if let most = self.copyLeavesMax, local.filledLeafCount <= most {
                return self.copy(on: CopyProgress(tokens: self.shape.tokens(of: self.partition), mask: mask))
            }
            self.phase = .leaves(mask: mask)
            return .askLeaves(mask: mask)
        }
    }

    /// Handles the peer's response to `askLeaves`. `own` is the current local tree.
    public mutating func onLeaves(_ groups: [LeafGroup], own local: MerkleTree) -> Step {
        guard case .leaves(let mask) = self.phase else { return self.refuse(.outOfPlace) }
        let wanted = mask.inners
        guard groups.count == wanted.count else {
            return self.refuse(.wrongCount(count: groups.count, wanted: wanted.count))
        }
        self.leavesEmpty = local.inners.flatMap { [Bool](repeating: $0 == 0, count: MerkleShape.fanOut) }
        for (group, inner) in zip(groups, wanted) {
            guard group.inner == inner else { return self.refuse(.wrongInner(group.inner, wanted: inner)) }
            guard group.leaves.count == MerkleShape.fanOut else {
                return self.refuse(.wrongCount(count: group.leaves.count, wanted: MerkleShape.fanOut))
            }
            for (index, pair) in zip(local.leaves(under: inner), group.leaves).enumerated() {
                let leaf = inner * MerkleShape.fanOut + index
                if pair.0 != pair.1, self.onlyLeaves?.contains(leaf) ?? true { self.leaves.append(leaf) }
                self.leavesEmpty[leaf] = pair.0 == 0 && pair.1 == 0
            }
        }
        self.summary.leavesDiffering = self.leaves.count
        return self.nextRun()
    }

    /// Handles the local store's page for a `list` step.
    public mutating func onLocalKeys(_ page: KeyPage) -> Step {
        guard case .listing = self.phase, self.local.isAsked else { return self.refuse(.outOfPlace) }
        if let fault = page.fault(for: self.listing(self.local), entriesMax: self.pageMax) {
            return self.refuse(.ownPage(fault))
        }
        self.local.take(page)
        return self.join()
    }

    /// Handles the peer's page for a `list` step.
    public mutating func onPeerKeys(_ page: KeyPage) -> Step {
        guard case .listing = self.phase, self.peer.isAsked else { return self.refuse(.outOfPlace) }
        if let fault = page.fault(for: self.listing(self.peer), entriesMax: self.pageMax) {
            return self.refuse(.peerPage(fault))
        }
        self.peer.take(page)
        return self.join()
    }

    /// Continues after the objects of a `settle` step were repaired or deliberately skipped.
    public mutating func onSettled() -> Step {
        guard case .settling = self.phase else { return self.refuse(.outOfPlace) }
        return self.nextPages()
    }

    /// Handles the peer's response to `copy`. `page` has the names and digests of the received objects.
    public mutating func onCopy(_ page: KeyPage) -> Step {
        guard case .copying(var copy) = self.phase, copy.isAsked else { return self.refuse(.outOfPlace) }
        if let fault = copy.take(page, entriesMax: self.pageMax) { return self.refuse(.peerPage(fault)) }
        self.phase = .copying(copy)
        return page.entries.isEmpty ? self.onMerged(changed: 0) : .merge
    }

    /// Continues after a `merge` step, in which `changed` objects altered the local store.
    public mutating func onMerged(changed: Int) -> Step {
        guard case .copying(var copy) = self.phase, !copy.isAsked else { return self.refuse(.outOfPlace) }
        copy.changed += changed
        self.summary.keysDiffering = copy.changed
        guard copy.isComplete else { return self.copy(on: copy) }
        guard copy.changed == 0 else { return self.finish() }
        // The roots differ but no object does, so one of the trees is wrong. Compare the leaves to find where.
        self.phase = .leaves(mask: copy.mask)
        return .askLeaves(mask: copy.mask)
    }

    /// Ends the exchange because a response will not arrive: the peer is down or has refused, or the store cannot be
    /// read.
    public mutating func onFailure(_ failure: ExchangeFailure = .noAnswer) -> Step { self.refuse(failure) }

    private mutating func copy(on progress: CopyProgress) -> Step {
        guard self.pages < self.pagesMax else { return self.refuse(.tooManyPages(pagesMax: self.pagesMax)) }
        self.pages += 1
        var progress = progress
        progress.isAsked = true
        self.phase = .copying(progress)
        return .copy(progress.listing)
    }

    // MARK: - Listing and joining

    private mutating func nextRun() -> Step {
        guard self.leavesListed < self.leaves.count else { return self.finish() }
        let first = self.leaves[self.leavesListed]
        let firstListed = self.leavesListed
        var end = first
        while self.leavesListed < self.leaves.count {
            let leaf = self.leaves[self.leavesListed]
            guard leaf - first < Self.runLeavesMax, self.leavesEmpty[end..<leaf].count(where: { !$0 }) <= self.gapMax
            else { break }
            end = leaf + 1
            self.leavesListed += 1
        }
        self.run = first..<end
        self.runLeaves = firstListed..<self.leavesListed
        self.leavesExplained = [Bool](repeating: false, count: end - first)
        self.local = Side()
        self.peer = Side()
        return self.nextPages()
    }

    private mutating func nextPages() -> Step {
        let local = self.local.isHungry ? self.listing(self.local) : nil
        let peer = self.peer.isHungry ? self.listing(self.peer) : nil
        guard local != nil || peer != nil else {
            // Once both sides are complete, all entries have been compared.
            invariant(self.local.entries.isEmpty && self.peer.entries.isEmpty, "entries left over")
            self.noteSuspects()
            return self.nextRun()
        }
        guard self.pages < self.pagesMax else { return self.refuse(.tooManyPages(pagesMax: self.pagesMax)) }
        self.pages += 1
        self.local.isAsked = local != nil
        self.peer.isAsked = peer != nil
        self.phase = .listing
        return .list(own: local, peer: peer)
    }

    private func listing(_ side: Side) -> Listing {
        Listing(tokens: self.shape.tokens(of: self.partition, leaves: self.run), after: side.last)
    }

    /// Compares both sides up to the *horizon*, which is the lowest last name of a side that has more pages.
    ///
    /// Beyond the horizon, that side may still list further names. The other side's remaining entries are kept for the
    /// next comparison, so that no entry is sent twice. The side that set the horizon then lists its next page.
    private mutating func join() -> Step {
        guard !self.local.isAsked, !self.peer.isAsked else { return .wait }
        var pull: [ObjectName] = []
        var push: [ObjectName] = []
        var reconcile: [ObjectName] = []
        while let head = self.nextHead() {
            switch head {
            case .both(let name, let isEqual): if !isEqual { reconcile.append(name) }
            case .local(let name): push.append(name)
            case .peer(let name): pull.append(name)
            }
        }
        for names in [pull, push, reconcile] {
            self.summary.keysDiffering += names.count
            for name in names {
                self.leavesExplained[self.shape.leaf(of: name.token) - self.run.lowerBound] = true
            }
        }
        if pull.isEmpty, push.isEmpty, reconcile.isEmpty { return self.nextPages() }
        self.phase = .settling
        return .settle(pull: pull, push: push, reconcile: reconcile)
    }

    /// Removes and returns the next name. Returns nil if no entries remain, or a side must list another page first.
    private mutating func nextHead() -> Head? {
        switch (self.local.entries.first, self.peer.entries.first) {
        case (nil, nil): return nil
        case (let mine?, let theirs?):
            if mine.name < theirs.name { return self.takeLocal(mine) }
            if theirs.name < mine.name { return self.takePeer(theirs) }
            self.local.entries.removeFirst()
            self.peer.entries.removeFirst()
            return .both(mine.name, isEqual: mine.digest == theirs.digest)
        case (let mine?, nil): return self.peer.isComplete ? self.takeLocal(mine) : nil
        case (nil, let theirs?): return self.local.isComplete ? self.takePeer(theirs) : nil
        }
    }

    private mutating func takeLocal(_ entry: KeyEntry) -> Head {
        self.local.entries.removeFirst()
        return .local(entry.name)
    }

    private mutating func takePeer(_ entry: KeyEntry) -> Head {
        self.peer.entries.removeFirst()
        return .peer(entry.name)
    }

    private mutating func noteSuspects() {
        for leaf in self.leaves[self.runLeaves] where !self.leavesExplained[leaf - self.run.lowerBound] {
            self.summary.leavesSuspect.append(leaf)
        }
    }

    // MARK: - Ending

    private mutating func finish() -> Step {
        guard !self.hasEnded else { return .wait }
        self.summary.inSync = self.leaves.isEmpty && self.summary.keysDiffering == 0
        return self.end(.done(self.summary))
    }

    private mutating func refuse(_ failure: ExchangeFailure) -> Step {
        guard !self.hasEnded else { return .wait }
        return self.end(.failed(failure))
    }

    private mutating func end(_ step: Step) -> Step {
        self.phase = .ended
        self.local = Side()
        self.peer = Side()
        self.leaves = []
        self.leavesEmpty = []
        return step
    }
}
