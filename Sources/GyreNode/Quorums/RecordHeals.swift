import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// A corrupt record being fetched from every other owner.
struct HealOperation {
    let name: ObjectName
    let owners: ArraySlice<NodeID>
    let started: Instant
    let deadline: Instant
    var waiting: SlotSet
    var merged: Siblings
}

/// Heals a record that fails its checksum, by replacing it with the merged records of all other owners.
///
/// All owners are needed because the lost record may have contained dots that only one other node has seen. After a
/// partial replacement, this node's later contexts could cover dots that it does not store.
extension Node {
    /// Starts fetching the record of `name` from every other owner, unless a heal is in progress or cannot succeed now.
    mutating func beginHeal(_ name: ObjectName) {
        self.counters.corruptRecords += 1
        // During a ring change, only the owners of both rings together have all the data, so all of them are read.
        let owners = self.allOwners(of: name.token)[...]
        var underWay: [Int] = []
        self.heals.indices(into: &underWay) { $0.name == name }
        guard underWay.isEmpty, !self.healedKeysInFlight.contains(name),
            self.heals.count < self.options.healsMax, owners.count > 1,
            let localIndex = owners.slot(of: self.me), self.reachableSlots(owners).count == owners.count
        else { return }
        self.event(.corruptRecord(name.token))
        var waiting = SlotSet(first: owners.count)
        waiting.remove(localIndex)
        // The size of a corrupt record is unknown, so allow time for a large one.
        let timeout = self.options.healTimeout + self.options.exchange.recordsAllowance
        let tag = self.heals.insert(
            HealOperation(
                name: name, owners: owners, started: self.now.instant, deadline: self.now.instant.advanced(by: timeout),
                waiting: waiting, merged: Siblings()))
        for slot in waiting {
            self.send(owners.node(at: slot), .fetch(tag: tag, name: name, whole: true))
        }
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
        case .digest, .corrupt, .overloaded:
            _ = self.heals.remove(index)
            return
        }
        self.heals[index].waiting.remove(slot)
        guard self.heals[index].waiting.isEmpty else { return }
        let heal = self.heals.remove(index)
        // If no other owner has a record, there is no replacement, and the corrupt record remains set aside.
        guard !heal.merged.isEmpty else { return }
        let record = heal.merged.encoded
        self.adoptFormat(of: record)
        self.renewAuthor(before: heal)
        self.refuseUnprepared()
        self.healedKeysInFlight.insert(heal.name)
        let work = self.diskTag(.heal(heal.name))
        self.store(.heal(work, heal.name, record: record))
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
