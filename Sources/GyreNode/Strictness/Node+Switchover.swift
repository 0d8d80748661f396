import GyreBase
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import NIOCore

/// How the strict guarantee of a bucket begins and ends (docs/internals/strict-keys.md#strict-buckets).
///
/// A write without a ballot may have reached only a few owners, or only fallbacks. The guarantee therefore begins after
/// three steps that all members take together: such writes end, hints are delivered, and the owners compare their
/// partitions. No node leads. Each one reports its progress to all others, and any node that sees all of them finish
/// stores the result.
extension Node {
    /// The nodes that can receive requests or hold data.
    var switchMembers: [NodeID] {
        self.joinedMembers.map(\.node).sorted()
    }

    /// The buckets that can be strict, sorted: the Redis databases, and buckets that were given `conflicts=lww`.
    var lastWriteWinsBuckets: [BucketName] {
        mutating get {
            let others = self.buckets.table.records.filter {
                $0.properties.siblings == .lastWriteWins && !BucketName.isRedisDatabase($0.name.bytes)
            }
            return others.isEmpty ? Self.redisDatabases : (Self.redisDatabases + others.map(\.name)).sorted()
        }
    }

    private static let redisDatabases = BucketName.redisDatabases.sorted()

    /// Advances the switch of buckets to strict keys. Called on every tick.
    mutating func continueStrictness() {
        guard self.strictness.switchover.beginReview(at: self.now.instant) else { return }
        self.announceStrictSetting()
        guard self.storesStrictness, self.knowsAllOwners else { return self.endSwitchRound() }
        self.keepStrictThroughUpgrade()
        self.storeStrictOption()
        self.gossipStrictness()
        self.reviewStrictBuckets()
        let members = self.switchMembers
        self.strictness.switchover.retain(members)
        var candidates = self.switchCandidates()
        let agreed = self.strictness.switchover.agreed(candidates, by: members)
        self.publishStrictness(agreed.map { $0.advanced(to: .switching) })
        if !agreed.isEmpty { candidates = self.switchCandidates() }
        self.updateSwitchRound(members)
        self.advanceSwitchRound(members)
        self.reportSwitchProgress(candidates)
    }

    /// Ends the guarantee of every bucket for which this node does not use ballots.
    ///
    /// This runs in the same step as a change of a property or of the setting. A bucket that is not strict even briefly
    /// therefore needs a new repair.
    mutating func reviewStrictBuckets() {
        guard self.storesStrictness else { return }
        var ended: [StrictnessRecord] = []
        for record in self.strictness.table.records {
            guard case .bucket(let bucket) = record.name, record.phase != .notStrict else { continue }
            if !self.usesBallots(in: bucket.bytes) { ended.append(record.advanced(to: .notStrict)) }
        }
        self.publishStrictness(ended)
    }

    /// The `notStrict` records of the buckets for which this node uses ballots.
    private mutating func switchCandidates() -> [StrictnessRecord] {
        var candidates: [StrictnessRecord] = []
        for bucket in self.lastWriteWinsBuckets {
            let record = self.strictness.record(.bucket(bucket))
            if record.phase == .notStrict, self.usesBallots(in: bucket.bytes) { candidates.append(record) }
        }
        return candidates
    }

    private mutating func reportSwitchProgress(_ candidates: [StrictnessRecord]) {
        var progress = SwitchProgress(candidates: candidates.map(\.fingerprint))
        if let round = self.strictness.switchover.round {
            progress.round = round.id
            progress.stage = round.stage
            progress.mayHaveKeys = round.mayHaveKeys
        }
        guard self.strictness.switchover.noteLocal(progress, me: self.me, at: self.now.instant) else { return }
        for node in self.peers.connected where node != self.me { self.send(node, .strictness(.progress(progress))) }
    }

    // MARK: - Rounds

    /// Starts a new round if the switching buckets, the ring or the members have changed.
    private mutating func updateSwitchRound(_ members: [NodeID]) {
        let records = self.strictness.table.records.filter {
            if case .bucket = $0.name { $0.phase == .switching } else { false }
        }
        guard !records.isEmpty, self.ringChange.state.next == nil else { return self.endSwitchRound() }
        let words = [self.ringEpoch, self.ring.hash] + members.map(\.rawValue) + records.map(\.fingerprint)
        let id = words.reduce(0) { StableHash.xxh3($1, seed: $0) } | 1
        guard id != self.strictness.switchover.round?.id else { return }
        self.endSwitchRound()
        // The round waits for these operations, which include the disk write of `records`. Even after a restart, the
        // node then knows that the buckets are switching, and reports it if one of them stops being strict.
        let operations = self.tagsHoldingRecords + self.forwards.tags
        self.strictness.switchover.round = Switchover.Round(id: id, records: records, earlierOperations: operations)
    }

    /// Abandons the current round and its comparisons, if there is one.
    mutating func endSwitchRound() {
        if let repair = self.strictness.switchover.round?.repair {
            self.repairs.abandonPlans { $0 == repair }
        }
        self.strictness.switchover.round = nil
    }

    private mutating func advanceSwitchRound(_ members: [NodeID]) {
        guard var round = self.strictness.switchover.round else { return }
        let common = self.strictness.switchover.stage(ofAll: members)
        guard common >= round.stage else { return }
        switch round.stage {
        case .started:
            round.earlierOperations = round.earlierOperations.filter { self.isInFlight($0) }
            guard round.earlierOperations.isEmpty else { break }
            // Hints count as keys, because a hint may reach its owner after that owner has checked for keys.
            round.mayHaveKeys = self.handoff.hasHints
            round.stage = .settled
        case .settled:
            guard self.isReadyForSwitchRepair else { break }
            for record in round.records where !round.mayHaveKeys {
                if case .bucket(let bucket) = record.name { round.mayHaveKeys = self.mayHaveKeys(in: bucket.bytes) }
            }
            round.stage = .delivered
        case .delivered:
            if round.repair == nil, self.strictness.switchover.mayHaveKeys(among: members) {
                round.repair = self.planSwitchRepair()
            }
            if round.repair.flatMap({ self.repairs.counts(of: $0) }) == nil { round.stage = .repaired }
        case .repaired:
            self.publishStrictness(round.records.map { $0.advanced(to: .inForce) })
            return self.endSwitchRound()
        }
        self.strictness.switchover.round = round
    }

    /// Whether this node has no hints or handovers left to deliver, and its own partitions can be compared.
    private var isReadyForSwitchRepair: Bool {
        mutating get {
            !self.handoff.hasHints && self.ringChange.handovers.isEmpty && !self.repairs.mustRebuild
                && self.trees.isReady && !self.gaps.hasGaps
        }
    }

    /// Plans a comparison of every partition that is not empty here with each of its other owners.
    ///
    /// A partition that is empty here is compared by the owners that have something in it.
    private mutating func planSwitchRepair() -> ExchangePurpose {
        self.strictness.switchover.repairCount += 1
        let purpose = ExchangePurpose.strictSwitch(number: self.strictness.switchover.repairCount)
        var plan = ComparisonPlan(purpose: purpose, coordinator: self.me, pairs: [], retryUntil: .distantFuture)
        let count = self.options.partitionCount
        // Each node begins at a different partition, so that nodes do not send the same records at the same time.
        let first = Int(StableHash.xxh3(self.me.rawValue) % UInt64(count))
        for step in 0..<count {
            let partition = (first + step) % count
            let owners = self.ring.owners(of: PartitionID(index: partition))
            guard owners.contains(self.me), self.trees.root(of: partition) != 0 else { continue }
            for peer in owners where peer != self.me { plan.pairs.append((partition, peer)) }
        }
        plan.counts.planned = UInt64(plan.pairs.count)
        self.repairs.add(plan)
        return purpose
    }
}
