import GyreBase
import GyreCausality
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore

/// A corrupt record being fetched from every other owner.
struct HealOperation {
    let name: ObjectName
    let owners: ArraySlice<NodeID>
    let started: Instant
    let deadline: Instant
    /// Whether the heal settles for the copies that it can get.
    let acceptsLoss: Bool
    /// Whether an owner's copy will be missing, so that the others count only if they are proven to be what was lost.
    var needsProof: Bool
    var waiting: SlotSet
    /// The number of this node's own hints for the key that the disk has yet to read.
    var hintsPending = 0
    var merged: Siblings
}

/// Heals a record that fails its checksum, by replacing it with the merged records of all other owners.
///
/// All owners are needed because the lost record may have contained dots that only one other node has seen. After a
/// partial replacement, this node's later contexts could cover dots that it does not store. Fewer owners suffice only if
/// the Merkle tree proves that their copy equals the lost record (`CorruptLeaves`).
extension Node {
    /// Remembers that the record of `name` is corrupt, and heals it as soon as that is possible.
    mutating func beginHeal(_ name: ObjectName) {
        self.counters.corruptRecords += 1
        guard !self.healedKeysInFlight.contains(name) else { return }
        let isHealing = self.tryToHeal(name, acceptingLoss: false)
        self.gaps.noteCorrupt(name, isHealing: isHealing, at: self.now.instant)
    }

    /// Starts fetching the record of `name` from every other owner, unless a heal is in progress or cannot succeed now.
    mutating func tryToHeal(_ name: ObjectName, acceptingLoss acceptsLoss: Bool) -> Bool {
        // During a ring change, only the owners of both rings together have all the data, so all of them are read.
        let owners = self.allOwners(of: name.token)[...]
        let localIndex = owners.slot(of: self.me)
        // A former owner needs no replacement, so it asks nobody and only waits for an operator to accept the loss.
        var waiting = localIndex == nil ? SlotSet() : self.reachableSlots(owners)
        guard !self.heals.contains(where: { $0.name == name }), !self.healedKeysInFlight.contains(name),
            self.heals.count < self.options.healsMax,
            acceptsLoss || waiting.count > 1
        else { return false }
        // A put in flight could carry a proposal of the corrupt record to another owner after that owner was asked.
        let usesBallots = self.usesBallots(in: name.bucket) && !acceptsLoss
        let needsProof =
            !acceptsLoss && waiting.count < owners.count || usesBallots && self.puts.contains { $0.name == name }
        let isStrict = usesBallots && !needsProof
        self.event(.corruptRecord(name.token))
        if let localIndex { waiting.remove(localIndex) }
        // The size of a corrupt record is unknown, so allow time for a large one.
        let timeout = self.options.healTimeout + self.options.exchange.recordsAllowance
        // The heal merges its hints and does not await them, because their targets may need the healed record first.
        let hinted = isStrict ? owners.filter { self.handoff.hasHints(for: $0) } : []
        let heal = HealOperation(
            name: name, owners: owners, started: self.now.instant, deadline: self.now.instant.advanced(by: timeout),
            acceptsLoss: acceptsLoss, needsProof: needsProof, waiting: waiting, hintsPending: hinted.count,
            merged: Siblings())
        guard !waiting.isEmpty else {
            self.finish(heal)
            return true
        }
        let tag = self.heals.insert(heal)
        for target in hinted {
            let work = self.diskTag(.hintForHeal(tag))
            self.store(.hint(work, .read(target: target, name, .record)))
        }
        if hinted.isEmpty { self.askOwners(for: heal, tag: tag, isStrict: isStrict) }
        return true
    }

    private mutating func askOwners(for heal: HealOperation, tag: UInt64, isStrict: Bool) {
        for slot in heal.waiting {
            let node = heal.owners.node(at: slot)
            if isStrict {
                self.send(node, .repair(.askGaps(tag: tag, first: heal.name.token, last: heal.name.token)))
            } else {
                self.send(node, .fetch(tag: tag, name: heal.name, whole: true))
            }
        }
    }

    /// Merges one of this node's hints into a heal. The owners are asked afterward, because a hint that is absent may
    /// have been delivered only now. An unreadable hint is never delivered.
    mutating func onHintForHealRead(_ tag: UInt64, _ outcome: StorageOutcome) {
        guard let index = self.heals.index(of: tag) else { return }
        if case .record(let record, _) = outcome, let siblings = try? Siblings(encoded: record) {
            self.heals[index].merged.merge(siblings)
        }
        self.heals[index].hintsPending -= 1
        guard self.heals[index].hintsPending == 0 else { return }
        self.askOwners(for: self.heals[index], tag: tag, isStrict: true)
    }

    /// Fetches a strict key's record from an owner whose earlier operations on the key have ended.
    mutating func onHealGatePassed(from node: NodeID, _ tag: UInt64, isInTime: Bool) {
        guard let index = self.heals.index(of: tag) else { return }
        if !isInTime { self.heals[index].needsProof = true }
        self.send(node, .fetch(tag: tag, name: self.heals[index].name, whole: true))
    }

    /// Handles another owner's reply to a heal.
    mutating func onHealFetched(from node: NodeID, _ tag: UInt64, _ outcome: FetchOutcome) {
        guard let index = self.heals.index(of: tag), let slot = self.heals[index].owners.slot(of: node),
            self.heals[index].waiting.contains(slot)
        else { return }
        switch outcome {
        case .record(let record):
            guard let siblings = try? Siblings(encoded: record) else {
                self.counters.malformedMessages += 1
                _ = self.heals.remove(index)
                return
            }
            self.heals[index].merged.merge(siblings)
        case .absent: break
        case .corrupt where self.heals[index].acceptsLoss: break
        // That rebuild may be waiting for this record.
        case .overloaded where self.heals[index].acceptsLoss && self.isPeerRebuilding(node): break
        case .digest, .corrupt, .overloaded: self.heals[index].needsProof = true
        }
        self.heals[index].waiting.remove(slot)
        guard self.heals[index].waiting.isEmpty else { return }
        let heal = self.heals.remove(index)
        self.finish(heal)
    }

    /// Replaces the corrupt record. Without a replacement, it stays on disk until an operator accepts its loss.
    private mutating func finish(_ heal: HealOperation) {
        guard !heal.merged.isEmpty || heal.acceptsLoss else { return }
        if heal.needsProof {
            let digest = RecordDigest(of: heal.merged.encoded, name: heal.name)
            let earlierSum = self.gaps.earlierSum(of: self.trees.leaf(of: heal.name.token))
            guard !heal.merged.isEmpty, !self.transactions.missedCommits.contains(heal.name),
                self.trees.proves(digest, of: heal.name, sumBeforeGap: earlierSum)
            else { return }
        }
        // The feed has no entry for a value that is given up.
        if heal.acceptsLoss { self.changeLog.noteLoss() }
        self.renewAuthor(before: heal)
        self.refuseUnprepared()
        self.healedKeysInFlight.insert(heal.name)
        let work = self.diskTag(.heal(heal.name))
        guard !heal.merged.isEmpty else { return self.store(.remove(work, [(heal.name, nil)])) }
        let record = heal.merged.encoded
        self.store(.heal(work, heal.name, record: record))
    }

    /// Handles a commit that has met a corrupt record. Returns true if the committed record replaces it, which is
    /// right if there is no other owner. Otherwise a copy of the corrupt record no longer suffices to heal it.
    mutating func replaceCorruptByCommit(_ name: ObjectName) -> Bool {
        guard let (part, record) = self.transactions.prepared[name], self.allOwners(of: name.token) == [self.me],
            !Siblings.isTail(record)
        else {
            self.transactions.missedCommits.insert(name)
            return false
        }
        let work = self.diskTag(.heal(name))
        self.healedKeysInFlight.insert(name)
        self.wait(for: work.rawValue, part)
        // Bypass `store`, which would defer the request until this same transaction has ended.
        self.issue(.heal(work, name, record: record))
        return true
    }

    /// Handles the disk's reply to the replacement or removal of a corrupt record.
    mutating func onHealStored(_ name: ObjectName, _ outcome: StorageOutcome) {
        self.healedKeysInFlight.remove(name)
        self.transactions.missedCommits.remove(name)
        if case .removed([true]) = outcome {
            self.usage.table.forget(self.trees.shape.partition(of: name.token))
            return self.noteRemoval(of: name, digest: nil)
        }
        guard case .merged(_, _, let change) = outcome else { return }
        self.noteChange(change, of: name)
        self.gaps.noteHealed(name)
        self.counters.healed += 1
        self.event(.healed(name.token))
    }

    /// Ends the heals that are past their deadline.
    mutating func expireHeals() {
        let now = self.now.instant
        self.found.removeAll(keepingCapacity: true)
        self.heals.indices(into: &self.found) { now >= $0.deadline }
        for index in self.found { _ = self.heals.remove(index) }
    }

    /// Ends the heals that need the record of `node`.
    mutating func failHeals(at node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.heals.indices(into: &self.found) { $0.owners.slot(of: node) != nil }
        for index in self.found { _ = self.heals.remove(index) }
    }
}
