import GyreBase
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// What `Gaps` needs from its node.
protocol GapHost: NodeContext, ~Copyable {
    var forest: MerkleForest { get }
    var ringGeneration: UInt64 { get }
    /// Whether no ring change is in progress.
    var isRingStable: Bool { get }
    /// Whether a leaving node has stopped serving clients, but has not been removed yet.
    var isAwaitingRemoval: Bool { get }
    /// Whether a checkpoint is being stored, which includes the document `gaps`.
    var isCheckpointing: Bool { get }
    /// How many more heals may begin now.
    var freeHeals: Int { get }

    /// The owners of a key. While the ring changes, these are the owners in both rings.
    func allOwners(of token: Token) -> [NodeID]
    /// The leaves of a partition whose sums may be wrong.
    func unreliableLeaves(of partition: Int) -> LeafSet
    func hasPendingBallotWrites(in tokens: ClosedRange<Token>) -> Bool
    /// Whether a hint from before this node started may contain a write that neither `node` nor the local store has.
    func mayHaveForgottenHints(for node: NodeID) -> Bool
    mutating func nextTag() -> UInt64
    /// Schedules a scan of these leaves, which corrects their sums.
    mutating func survey(_ leaves: LeafSet, of partition: Int)
    /// Begins an exchange that fetches the records of these leaves. Returns false if the local tree is not built.
    mutating func beginFetch(_ leaves: LeafSet, of partition: Int, from peer: NodeID) -> Bool
    /// Begins to heal a corrupt record, if that is possible now.
    mutating func tryToHeal(_ name: ObjectName, acceptingLoss: Bool) -> Bool
    mutating func noteChange(_ change: RecordChange?, of name: ObjectName)
    /// Plans a comparison of every partition with every member.
    mutating func compareAllPartitions()
}

/// Recovers what the store has lost (docs/internals/damage.md).
///
/// A *gap* is a set of Merkle leaves from which records may be missing. The node treats it like a partition of a lost
/// disk: it accepts copies of writes there, but answers no reads and does not coordinate. A leaf closes only with
/// proof that it is complete, or on an operator's command. This type also tracks corrupt records until they are healed.
final class Gaps<Host: GapHost & ~Copyable> {
    /// After this many rounds, a gap is reported as blocked.
    private static var failuresMax: Int { 4 }
    private static var retryPause: TimeSpan { .milliseconds(200) }
    private static var retryPauseMax: TimeSpan { .seconds(3) }
    /// The shortest interval between two writes of the document.
    private static var storeInterval: TimeSpan { .seconds(1) }
    /// The maximum number of suspects or corrupt records that are being written or checked at a time.
    private static var requestsMax: Int { 256 }
    /// The maximum number of corrupt keys in the document.
    private static var storedKeysMax: Int { 4_096 }

    /// Whether any leaf is open.
    private(set) var hasGaps = false
    var hasCorruptKeys: Bool { !self.corruptKeys.isEmpty }
    private var partitions: [Int: PartitionGap] = [:]
    private var corruptKeys = CorruptKeys()
    /// The keys that are being read from the disk to see whether they are still corrupt.
    private var checksInFlight = 0
    /// The document as it was last written, or as it was found at startup.
    private var stored = GapDocument()
    private var mustCompareAll = false
    private var mayHaveRevived = false
    /// See `GapDocument.hasLostLastWrite`.
    private(set) var hasLostLastWrite = false
    private var hasChanged = false
    private var storesInFlight = 0
    /// Whether a restart could still find an open leaf.
    private(set) var hasStoredGaps = false
    private var storeAt = Instant.start

    // MARK: - Queries

    func contains(leaf: Int, of partition: Int) -> Bool { self.partitions[partition]?.open.contains(leaf) ?? false }
    func hasGap(in partition: Int) -> Bool { self.hasGaps && self.partitions[partition] != nil }
    func isBlocked(_ partition: Int) -> Bool { self.partitions[partition]?.failures ?? 0 >= Self.failuresMax }
    var partitionsWithGaps: [Int] { self.partitions.keys.sorted() }

    /// The sum that an open leaf had before its loss; nil if that is unknown.
    func earlierSum(of leaf: LeafID) -> UInt64? { self.partitions[leaf.partition]?.sums[leaf.leaf] }

    /// Whether this node has tried in vain to fill the leaf, and all other owners lack it too.
    func isLostEverywhere(leaf: Int, of partition: Int) -> Bool {
        self.isBlocked(partition) && self.partitions[partition]?.lost.contains(leaf) ?? false
    }

    /// Whether the stored trees still include the records that the last salvage has lost.
    var needsCheckpoint: Bool { !self.stored.ranges.isEmpty }

    /// The lowest of these tokens that lies in a gap.
    func firstToken(in tokens: ClosedRange<Token>, _ shape: MerkleShape) -> Token? {
        guard self.hasGaps else { return nil }
        for (partition, leaves) in shape.leaves(covering: tokens) {
            guard let open = self.partitions[partition]?.open, let leaf = leaves.first(where: open.contains) else {
                continue
            }
            return max(tokens.lowerBound, shape.tokens(of: partition, leaves: leaf..<leaf + 1).lowerBound)
        }
        return nil
    }

    /// The leaves of a partition that may lack a record, or that have a corrupt one.
    func incompleteLeaves(of partition: Int, _ shape: MerkleShape) -> LeafSet {
        guard !self.corruptKeys.isFull else { return .all }
        var leaves = self.partitions[partition]?.open ?? LeafSet()
        for token in self.corruptKeys.tokens where shape.partition(of: token) == partition {
            leaves.insert(shape.leaf(of: token))
        }
        return leaves
    }

    func summary(_ shape: MerkleShape) -> DamageSummary {
        var summary = DamageSummary()
        for (partition, gap) in self.partitions.sorted(by: { $0.key < $1.key }) {
            for run in gap.open.runs {
                var tokens = shape.tokens(of: partition, leaves: run)
                if let last = summary.ranges.last, last.upperBound.rawValue + 1 == tokens.lowerBound.rawValue {
                    tokens = summary.ranges.removeLast().lowerBound...tokens.upperBound
                }
                summary.ranges.append(tokens)
            }
            summary.suspectKeys += gap.suspects.values.joined().map(\.name).sorted()
        }
        summary.corruptKeys = self.corruptKeys.names
        summary.mayHaveRevived = self.mayHaveRevived
        return summary
    }

    /// The part of the node's damage that the gaps account for.
    var status: NodeStatus.Damage {
        var damage = NodeStatus.Damage()
        damage.gapLeaves = UInt64(self.partitions.values.reduce(0) { $0 + $1.open.count })
        damage.corruptKeys = UInt64(self.corruptKeys.count)
        damage.isHealingBlocked = self.corruptKeys.isBlocked || self.partitions.keys.contains { self.isBlocked($0) }
        damage.isOutdated = self.mayHaveRevived
        return damage
    }

    func checkInvariants() throws(InvariantViolation) {
        try require(self.hasGaps == !self.partitions.isEmpty, "the flag for gaps is wrong")
        try require(!self.hasGaps || self.hasStoredGaps, "an open gap would be forgotten at a restart")
    }

    // MARK: - Startup

    /// Opens the gaps that the disk has recorded. The trees must have been recovered, and must not have changed since.
    func recover(_ recovered: RecoveredState, _ host: inout Host) {
        let document = recovered.gaps
        let shape = host.forest.shape
        self.stored = document
        self.hasStoredGaps = document.hasGaps
        self.mustCompareAll = document.mustCompareAll
        self.mayHaveRevived = document.mayHaveRevived
        self.hasLostLastWrite = document.hasLostLastWrite
        for name in document.corruptKeys { _ = self.corruptKeys.insert(name, isHealing: false, at: host.now.instant) }
        for leaf in document.leaves {
            let partition = shape.partition(of: leaf.token)
            self.partitions[partition, default: PartitionGap()].open.insert(shape.leaf(of: leaf.token))
            self.partitions[partition]?.sums[shape.leaf(of: leaf.token)] = leaf.sum
        }
        var lost: [Int: LeafSet] = [:]
        for range in document.ranges {
            for (partition, leaves) in shape.leaves(covering: range) {
                lost[partition, default: LeafSet()].formUnion(LeafSet(leaves))
            }
        }
        for (partition, leaves) in lost.sorted(by: { $0.key < $1.key }) { self.open(leaves, of: partition, &host) }
        for suspect in recovered.suspects {
            let partition = shape.partition(of: suspect.name.token)
            let leaf = shape.leaf(of: suspect.name.token)
            guard self.contains(leaf: leaf, of: partition) else { continue }
            self.partitions[partition]?.suspects[leaf, default: []].append(suspect)
        }
        self.hasGaps = !self.partitions.isEmpty
    }

    /// Opens leaves that the last salvage may have taken records from. The tree still has their earlier sums, even if
    /// their records had been found corrupt.
    private func open(_ leaves: LeafSet, of partition: Int, _ host: inout Host) {
        var unknown = self.partitions[partition]?.open ?? LeafSet()
        unknown.formUnion(host.unreliableLeaves(of: partition))
        let tree = host.forest.tree(of: partition)
        var gap = self.partitions[partition] ?? PartitionGap()
        for leaf in leaves.leaves {
            gap.open.insert(leaf)
            gap.sums[leaf] = unknown.contains(leaf) ? nil : tree?.leaf(leaf)
            if gap.sums[leaf] != nil { gap.unverified.insert(leaf) }
        }
        self.partitions[partition] = gap
        host.survey(leaves, of: partition)
    }

    /// Closes the scanned leaves that have lost nothing. `corrected` are those whose sums were wrong.
    func onScanned(_ leaves: Range<Int>, of partition: Int, corrected: LeafSet) {
        guard var gap = self.partitions.removeValue(forKey: partition) else { return }
        for leaf in leaves where gap.unverified.contains(leaf) {
            gap.unverified.remove(leaf)
            if !corrected.contains(leaf) { gap.close(leaf) }
        }
        self.update(partition, to: gap)
    }

    /// Stores the state of a gap that was taken out of `partitions`, or forgets it once it is closed.
    private func update(_ partition: Int, to gap: PartitionGap) {
        if !gap.open.isEmpty || gap.round != nil || gap.restoresInFlight > 0 { self.partitions[partition] = gap }
        self.hasGaps = !self.partitions.isEmpty
        if !self.hasGaps { self.hasChanged = true }
    }

    // MARK: - Closing gaps

    /// Continues all recovery. Called on every tick.
    func onTick(_ host: inout Host) {
        guard self.hasGaps || self.hasChanged || self.mustCompareAll || !self.corruptKeys.isEmpty else { return }
        if !host.isNoMember {
            if self.mustCompareAll {
                self.mustCompareAll = false
                self.hasChanged = true
                host.compareAllPartitions()
            }
            self.checkCorruptKeys(&host)
        }
        // A node that awaits its removal may still receive a record, which it cannot hand over from a gap.
        let closesGaps = !host.isNoMember || host.isAwaitingRemoval
        // Recovered records would be counted twice if they were logged on top of the trees from before the loss.
        if closesGaps, !self.needsCheckpoint {
            for partition in self.partitionsWithGaps { self.continueGap(partition, &host) }
        }
        self.storeIfDue(&host)
    }

    private func continueGap(_ partition: Int, _ host: inout Host) {
        guard let gap = self.partitions[partition] else { return }
        if let round = gap.round {
            if host.now.instant >= round.deadline { self.failPeer(partition, &host) }
        } else if gap.isRestoring {
            self.restore(partition, &host)
        } else if host.now.instant >= gap.retryAt, self.roundCount < host.options.exchange.repairMax {
            self.closeProvenLeaves(partition, host)
            if self.partitions[partition]?.isRestoring == false { self.beginRound(partition, &host) }
        }
    }

    private var roundCount: Int { self.partitions.values.count { $0.round != nil } }

    /// Closes the leaves that have their earlier sums again, and so have exactly their earlier records. Restores the
    /// suspects of a leaf if that makes its sum right, which proves that they were current.
    private func closeProvenLeaves(_ partition: Int, _ host: borrowing Host) {
        let forest = host.forest
        guard let tree = forest.tree(of: partition), var gap = self.partitions.removeValue(forKey: partition) else {
            return
        }
        let unreliable = host.unreliableLeaves(of: partition)
        for leaf in gap.open.leaves {
            if gap.settled.contains(leaf) {
                gap.close(leaf)
                self.hasChanged = true
                continue
            }
            guard let sum = gap.sums[leaf], !unreliable.contains(leaf),
                !host.hasPendingBallotWrites(in: forest.shape.tokens(of: partition, leaves: leaf..<leaf + 1))
            else { continue }
            let withSuspects = gap.suspects[leaf, default: []].reduce(tree.leaf(leaf)) { sum, suspect in
                let digest = RecordDigest(of: suspect.record, name: suspect.name)
                return sum &+ forest.salt.element(suspect.name.token, digest: digest.rawValue)
            }
            if tree.leaf(leaf) == sum {
                gap.close(leaf)
                self.hasChanged = true
            } else if withSuspects == sum {
                gap.restoreSuspects(of: leaf)
            }
        }
        self.update(partition, to: gap)
    }

    private func restore(_ partition: Int, _ host: inout Host) {
        var inFlight = self.partitions.values.reduce(0) { $0 + $1.restoresInFlight }
        while inFlight < Self.requestsMax, let suspect = self.partitions[partition]?.restorable.popLast() {
            inFlight += 1
            self.partitions[partition]?.restoresInFlight += 1
            let tag = host.diskTag(.gap(.restore(suspect.name)))
            host.store(.heal(tag, suspect.name, record: suspect.record))
        }
    }

    /// Settles for the remaining copies of everything that is missing or corrupt now.
    func acceptLoss(at now: Instant) {
        for partition in self.partitionsWithGaps {
            self.partitions[partition]?.acceptsLoss = true
            self.partitions[partition]?.failures = 0
            self.partitions[partition]?.retryAt = now
        }
        self.corruptKeys.acceptLoss(at: now)
        self.hasChanged = self.hasChanged || self.mayHaveRevived
        self.mayHaveRevived = false
        self.hasLostLastWrite = false
        self.storeAt = now
    }

    // MARK: - Rounds

    private func beginRound(_ partition: Int, _ host: inout Host) {
        guard let gap = self.partitions[partition], host.forest.isReady(partition) else { return }
        let owners = host.allOwners(of: host.forest.shape.tokens(of: partition).lowerBound)
        guard owners.contains(host.me) else {
            // The owners have fetched the partition from this node, so its copy is no longer needed.
            if host.isRingStable { self.partitions[partition]?.settled = .all }
            return
        }
        let peers = owners.filter { $0 != host.me }
        self.partitions[partition]?.round = GapRound(
            leaves: gap.open, generation: host.ringGeneration, acceptsLoss: gap.acceptsLoss, peers: peers,
            vouchedByAll: peers.isEmpty ? LeafSet() : gap.open, lackedByAll: gap.open)
        self.beginPeer(partition, &host)
    }

    private func beginPeer(_ partition: Int, _ host: inout Host) {
        guard let round = self.partitions[partition]?.round else { return }
        guard let peer = round.peers.last else { return self.endRound(partition, host) }
        guard host.isReachable(peer) else { return self.finishPeer(partition, vouching: LeafSet(), &host) }
        // A hint from before the loss may contain a proposal that this node has forgotten.
        let mayVouch = !host.mayHaveForgottenHints(for: peer)
        self.partitions[partition]?.round?.current = mayVouch ? round.leaves : LeafSet()
        self.ask(partition, as: GapRound.Step.askingBefore, &host)
    }

    private func ask(_ partition: Int, as step: (UInt64) -> GapRound.Step, _ host: inout Host) {
        guard let round = self.partitions[partition]?.round, let peer = round.peers.last,
            let first = round.leaves.leaves.first, let last = round.leaves.leaves.last
        else { return }
        let tag = host.nextTag()
        let tokens = host.forest.shape.tokens(of: partition, leaves: first..<last + 1)
        self.partitions[partition]?.round?.step = step(tag)
        self.partitions[partition]?.round?.deadline = host.now.instant.advanced(by: host.options.exchange.timeout)
        host.send(peer, .repair(.askGaps(tag: tag, first: tokens.lowerBound, last: tokens.upperBound)))
    }

    /// Handles an owner's report of the leaves that it cannot vouch for. `incomplete` is nil if it was too busy.
    func onAnswer(from node: NodeID, _ tag: UInt64, incomplete: LeafSet?, _ host: inout Host) {
        let asked = self.partitions.first { _, gap in
            gap.round?.peers.last == node
                && (gap.round?.step == .askingBefore(tag: tag) || gap.round?.step == .askingAfter(tag: tag))
        }
        guard let partition = asked?.key, let round = asked?.value.round else { return }
        guard let incomplete else { return self.failPeer(partition, &host) }
        self.partitions[partition]?.round?.lacked = incomplete
        let vouched = LeafSet(round.current.leaves.filter { !incomplete.contains($0) })
        guard round.step == .askingBefore(tag: tag) else { return self.finishPeer(partition, vouching: vouched, &host) }
        self.partitions[partition]?.round?.current = vouched
        self.fetch(partition, &host)
    }

    private func fetch(_ partition: Int, _ host: inout Host) {
        guard let round = self.partitions[partition]?.round, let peer = round.peers.last else { return }
        self.partitions[partition]?.round?.step = .fetching
        self.partitions[partition]?.round?.deadline = .distantFuture
        if !host.beginFetch(round.leaves, of: partition, from: peer) { self.failPeer(partition, &host) }
    }

    /// Handles the end of the exchange with the current owner.
    func onFetched(_ operation: ExchangeOperation, succeeded: Bool, _ host: inout Host) {
        let partition = operation.partition
        guard let round = self.partitions[partition]?.round, round.step == .fetching else { return }
        guard succeeded else { return self.failPeer(partition, &host) }
        let current = LeafSet(round.current.leaves.filter { !operation.unreadableLeaves.contains($0) })
        self.partitions[partition]?.round?.current = current
        guard !operation.hasLeftOut, !current.isEmpty else {
            return self.finishPeer(partition, vouching: LeafSet(), &host)
        }
        self.ask(partition, as: GapRound.Step.askingAfter, &host)
    }

    /// Distrusts the answers of `node` in the current rounds, because a connection with it has opened or closed and
    /// messages may have been lost or overtaken.
    func interrupt(by node: NodeID, _ host: inout Host) {
        for partition in self.partitionsWithGaps {
            self.partitions[partition]?.retryAt = host.now.instant
            guard let round = self.partitions[partition]?.round, round.peers.last == node else { continue }
            self.partitions[partition]?.round?.current = LeafSet()
            if round.step != .fetching { self.failPeer(partition, &host) }
        }
    }

    /// Forgets the failed attempts, because a node that has just connected may have what the others lacked.
    func retry(at now: Instant) {
        for partition in self.partitionsWithGaps where self.partitions[partition]?.acceptsLoss == false {
            self.partitions[partition]?.failures = 0
        }
        self.corruptKeys.retry(at: now)
    }

    private func failPeer(_ partition: Int, _ host: inout Host) {
        self.partitions[partition]?.round?.hasFailed = true
        self.finishPeer(partition, vouching: LeafSet(), &host)
    }

    private func finishPeer(_ partition: Int, vouching leaves: LeafSet, _ host: inout Host) {
        self.partitions[partition]?.round?.finishPeer(vouching: leaves)
        // If the fetched records are exactly the lost ones, the other owners need not be asked.
        self.closeProvenLeaves(partition, host)
        guard self.partitions[partition]?.open.isEmpty == false else { return self.endRound(partition, host) }
        self.beginPeer(partition, &host)
    }

    private func endRound(_ partition: Int, _ host: borrowing Host) {
        guard var gap = self.partitions.removeValue(forKey: partition), let round = gap.round.take() else { return }
        let isCurrent = round.generation == host.ringGeneration && round.peers.isEmpty
        gap.lost = isCurrent ? round.lackedByAll : LeafSet()
        // An owner that fails repeatedly must not prevent an operator from accepting the loss.
        let settles = round.acceptsLoss && isCurrent && (!round.hasFailed || gap.failures >= Self.failuresMax)
        for leaf in gap.open.leaves where round.leaves.contains(leaf) {
            if isCurrent, round.vouchedByAll.contains(leaf) {
                gap.close(leaf)
                self.hasChanged = true
            } else if settles {
                if !round.vouchedByAny.contains(leaf) { gap.restoreSuspects(of: leaf) }
                gap.settled.insert(leaf)
            }
        }
        if !settles, !gap.isRestoring {
            let pause = min(Self.retryPause * Int64(1 << min(gap.failures, 8)), Self.retryPauseMax)
            gap.retryAt = host.now.instant.advanced(by: pause)
            gap.failures += 1
        }
        self.update(partition, to: gap)
    }

    // MARK: - Corrupt records

    /// Remembers a corrupt record until it is healed. `isHealing` tells whether a heal has begun.
    func noteCorrupt(_ name: ObjectName, isHealing: Bool, at now: Instant) {
        if self.corruptKeys.insert(name, isHealing: isHealing, at: now) { self.hasChanged = true }
    }

    /// Forgets a record that has been replaced or removed.
    func noteHealed(_ name: ObjectName) {
        if self.corruptKeys.remove(name) { self.hasChanged = true }
    }

    /// Reads the records that are due again, because a write may have replaced them. A listing bypasses the cache.
    private func checkCorruptKeys(_ host: inout Host) {
        while self.checksInFlight < min(host.freeHeals, Self.requestsMax),
            let name = self.corruptKeys.takeDue(at: host.now.instant)
        {
            self.checksInFlight += 1
            let tag = host.diskTag(.gap(.check(name)))
            host.store(.list(tag, ObjectRange(first: name.token, last: name.token)))
        }
    }

    private func onChecked(_ name: ObjectName, _ outcome: StorageOutcome, _ host: inout Host) {
        self.checksInFlight -= 1
        guard case .listed(let page) = outcome, page.isComplete,
            !page.entries.contains(where: { $0.name == name && $0.digest == nil })
        else {
            _ = host.tryToHeal(name, acceptingLoss: self.corruptKeys.acceptsLoss(of: name))
            return
        }
        guard self.corruptKeys.remove(name) else { return }
        self.hasChanged = true
        let shape = host.forest.shape
        host.survey(LeafSet([shape.leaf(of: name.token)]), of: shape.partition(of: name.token))
    }

    // MARK: - The disk

    func onDiskReply(_ work: GapWork, _ outcome: StorageOutcome, _ host: inout Host) {
        switch work {
        case .check(let name): self.onChecked(name, outcome, &host)
        case .restore(let name):
            if case .merged(_, _, let change) = outcome { host.noteChange(change, of: name) }
            let partition = host.forest.shape.partition(of: name.token)
            guard var gap = self.partitions.removeValue(forKey: partition) else { return }
            gap.restoresInFlight -= 1
            self.update(partition, to: gap)
        case .store: self.onStored(&host)
        }
    }

    /// Returns the document for a checkpoint that reflects all losses. The caller must call `onStored` afterward.
    func beginStoring(_ shape: MerkleShape) -> ByteBuffer {
        var document = GapDocument()
        for (partition, gap) in self.partitions.sorted(by: { $0.key < $1.key }) {
            for leaf in gap.open.leaves {
                let token = shape.tokens(of: partition, leaves: leaf..<leaf + 1).lowerBound
                document.leaves.append(GapDocument.Leaf(token: token, sum: gap.sums[leaf]))
            }
        }
        document.corruptKeys = Array(self.corruptKeys.names.prefix(Self.storedKeysMax))
        document.salvages = document.hasGaps ? self.stored.salvages : []
        document.mustCompareAll = self.mustCompareAll
        document.mayHaveRevived = self.mayHaveRevived
        self.hasLostLastWrite = self.hasLostLastWrite && document.hasGaps
        document.hasLostLastWrite = self.hasLostLastWrite
        self.stored = document
        self.hasChanged = false
        self.storesInFlight += 1
        return document.body
    }

    /// The disk has stored the result of `beginStoring`.
    func onStored(_ host: inout Host) {
        self.storesInFlight -= 1
        guard self.hasStoredGaps, self.storesInFlight == 0, !self.stored.hasGaps, !self.hasGaps else { return }
        self.hasStoredGaps = false
        host.event(.gapsClosed)
    }

    private func storeIfDue(_ host: inout Host) {
        let isDue = host.now.instant >= self.storeAt || self.stored.hasGaps && !self.hasGaps || host.draining
        guard self.hasChanged, isDue, self.storesInFlight == 0, !self.needsCheckpoint, !host.isCheckpointing else {
            return
        }
        self.storeAt = host.now.instant.advanced(by: Self.storeInterval)
        let body = self.beginStoring(host.forest.shape)
        let tag = host.diskTag(.gap(.store))
        host.store(.keep(tag, document: .gaps, body))
    }
}
