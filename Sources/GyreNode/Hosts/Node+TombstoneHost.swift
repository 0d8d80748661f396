import GyreBase
import GyreCausality
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage

extension Node: TombstoneHost {
    var ringsOfAllRegions: [Ring] { [self.ring] + self.regions.remotes.compactMap(\.ring) }
    var hasHints: Bool { self.handoff.hasHints }
    var diskWorkTags: [UInt64] { self.diskWork.tags }
    var canSendToOtherRegions: Bool { self.isLinked && self.regions.remotes.allSatisfy { $0.outbox.hasRoom } }

    var collectors: [NodeID] {
        (self.membership.members.filter { $0.state != .removed }.map(\.node) + self.remoteNodes).sorted()
    }

    /// The number of members that block a tombstone round, because they are unreachable.
    var collectorsMissing: Int {
        self.membership.members.count {
            $0.state != .removed && !self.isReachable($0.node)
        } + self.regions.remotes.reduce(0) { $0 + max(0, max(1, $1.members.count) - $1.connections.count) }
    }

    /// A hash of the members and the ring state. It covers removed nodes too, because their messages are ignored.
    var regionView: UInt64 {
        self.membership.members.reduce(self.ringChange.state.hash) { hash, record in
            StableHash.xxh3(record.node.rawValue, seed: hash &+ (record.state == .removed ? 1 : 0))
        }
    }

    var collectionView: UInt64 {
        guard !self.regions.table.records.isEmpty else { return self.regionView }
        return self.regions.remotes.reduce(self.regionView &+ self.regions.table.hash) { $0 &+ ($1.view?.hash ?? 0) }
    }

    /// Whether the owners of all regions are known, and no other region still accepts a member that was removed here.
    private var areRegionsSettled: Bool {
        self.regions.table == self.regions.staged && self.regions.remotes.allSatisfy { $0.ring != nil }
            && self.regions.own.map { self.ringChange.banned.allSatisfy($0.banned.contains) } ?? true
    }

    var mayCollect: Bool {
        self.isRingSettled && self.ringChange.staged == self.ringChange.state && self.hasHandedOver
            && !self.repairs.mustRebuild && !self.draining && !self.isBanned && self.options.trees.isOn
            && self.areRegionsSettled && !self.gaps.hasStoredGaps
            && !self.ring.members.contains { self.isPeerRebuilding($0.node) }
    }

    func isRemote(_ node: NodeID) -> Bool { self.remoteNodes.contains(node) }

    mutating func offer(_ entry: ListedObject) -> RoundEntry? {
        guard let digest = entry.digest, let siblings = try? Siblings(encoded: entry.record) else { return nil }
        let name = entry.name
        let isDropped = siblings.isDroppable
        guard isDropped || self.mayJoin(siblings, in: name.bucket) else {
            // The siblings stay for a client to resolve, but the expired versions beside them do not.
            if entry.hasExpiry, siblings.hasRested(at: self.collectedBefore(self.now)) {
                self.expiry.requestsInFlight += 1
                let moment = self.believesExpiries(of: siblings) ? self.collectedBefore(self.now) : .ended
                let tag = self.diskTag(.expiry(.collect(name)))
                self.store(.collect(tag, name, expiredBefore: moment))
            }
            return nil
        }
        // A rewrite aborts a `WATCH` on the key, so wait longer if it would only drop counter data of removed fields.
        let hasOnlyHidden = !isDropped && siblings.versions.count == 1
        guard siblings.hasRested(at: hasOnlyHidden ? self.collectedBefore(self.now) : self.now.wall),
            self.believesExpiries(of: siblings)
        else { return nil }
        if isDropped { self.noteRemovable(siblings) }
        // A client that watches a missing key knows only its context, so identify the tombstone by the context's
        // digest.
        let mark =
            isDropped ? RecordDigest(of: Siblings(context: siblings.context, sorted: []).encoded, name: name) : digest
        return RoundEntry(
            name: name, digest: digest, mark: TombstoneMark(token: name.token, digest: mark.rawValue),
            isDropped: isDropped)
    }

    mutating func tryToJoinSiblings(of entry: RoundEntry, isLedHere: Bool) -> Bool {
        // Only one region merges the siblings. If two did, their merged versions would be siblings of each other.
        let home = self.buckets.table.properties(of: entry.name.bucket)?.home
        guard home.map({ $0.region == self.regions.name }) ?? isLedHere,
            self.ring.owners(of: self.ring.partition(of: entry.name.token)).first == self.me
        else { return false }
        let id = RequestID(client: entry.digest.rawValue, sequence: self.transactions.nextTag())
        self.beginBackgroundLock(.mergeSiblings(entry.digest), id, entry.name, .nobody, timeout: Self.waitMost)
        return true
    }

    mutating func noteRemoved(_ tombstone: ListedTombstone) {
        self.noteRemoval(of: tombstone.name, digest: tombstone.digest)
    }

    mutating func sendToOtherRegions(_ names: [ObjectName]) {
        for remote in self.regions.remotes { self.sendDiffering(names, to: remote.record.name) }
    }
}
