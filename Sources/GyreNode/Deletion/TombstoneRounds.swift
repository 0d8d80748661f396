import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage

/// Collecting tombstones, the side that leads: the member with the lowest identity
/// (docs/internals/repair.md#garbage-collection).
///
/// A tombstone may go when no copy of an older version can exist anywhere. No clock says so; everybody is asked.
extension Node {
    /// Begins the next round when it is due and possible.
    mutating func leadTombstones() {
        guard self.now.instant >= self.tombstones.nextAt else { return }
        if let round = self.tombstones.round {
            guard self.now.instant.since(round.began) >= self.options.deletion.roundTimeout else { return }
            return self.endTombstoneRound(after: self.options.deletion.retryInterval)
        }
        self.tombstones.nextAt = self.now.instant.advanced(by: self.options.deletion.retryInterval)
        let members = self.collectors
        guard members.first == self.me, self.mayCollect, members.allSatisfy({ self.canTell($0) }),
            self.allMembersRead(.tombstoneGC)
        else { return }
        self.tombstones.number &+= 1
        let round = TombstoneRound(
            number: self.tombstones.number, members: members, from: self.tombstones.from, began: self.now.instant,
            waiting: members)
        self.tombstones.round = round
        let options = self.options.deletion
        // All lists together hold sixteen times the most of one.
        let most = min(options.countMax, options.countMax * 16 / members.count)
        self.tombstones.count = max(min(options.countLeast, most), min(self.tombstones.count, most))
        self.tellCollectors(
            .list(
                round: round.number, view: self.collectionView, from: round.from,
                countMax: UInt32(max(1, self.tombstones.count))))
    }

    /// All members of all regions that are not removed, sorted: each may hold something older than a tombstone.
    var collectors: [NodeID] {
        (self.membership.members.filter { $0.state != .removed }.map(\.node) + self.remoteNodes).sorted()
    }

    /// Members without which there can be no round: they cannot be reached, or run a program that knows of none.
    var collectorsMissing: Int {
        self.membership.members.count {
            $0.state != .removed && (!self.isReachable($0.node) || $0.format < .tombstoneGC)
        } + self.regions.remotes.reduce(0) { $0 + max(0, max(1, $1.members.count) - $1.connections.count) }
    }

    /// Who belongs to the cluster and who owns what, in one number. Who is banned counts, because nobody listens to it.
    var regionView: UInt64 {
        self.membership.members.reduce(self.ringChange.state.hash) { hash, record in
            StableHash.xxh3(record.node.rawValue, seed: hash &+ (record.state == .removed ? 1 : 0))
        }
    }

    /// The same for all regions.
    var collectionView: UInt64 {
        guard !self.regions.table.records.isEmpty else { return self.regionView }
        return self.regions.remotes.reduce(self.regionView &+ self.regions.table.hash) { $0 &+ ($1.view?.hash ?? 0) }
    }

    /// Whether the owners of all regions are known, and no other region listens to a member that was removed here.
    private var areRegionsSettled: Bool {
        self.regions.table == self.regions.staged && self.regions.remotes.allSatisfy { $0.ring != nil }
            && self.regions.own.map { self.ringChange.banned.allSatisfy($0.banned.contains) } ?? true
    }

    /// Whether nothing moves between owners, as far as this node knows: what moves may be older than a tombstone.
    var mayCollect: Bool {
        self.isRingSettled && self.ringChange.staged == self.ringChange.state && self.hasHandedOver
            && !self.healing.mustRebuild && !self.draining && !self.isBanned && self.trees.options.isOn
            && self.areRegionsSettled
            && !self.ring.members.contains { self.isPeerRebuilding($0.node) }
    }

    private mutating func tellCollectors(_ message: TombstoneMessage) {
        guard let members = self.tombstones.round?.members else { return }
        for node in members where node != self.me { self.say(node, .tombstones(message)) }
        self.onTombstones(from: self.me, message)
    }

    /// A member has answered the leader, which this node may be.
    mutating func onTombstoneAnswer(from node: NodeID, _ message: TombstoneMessage) {
        guard let round = self.tombstones.round, round.number == message.round, round.waiting.contains(node) else {
            return
        }
        switch message {
        case .listed(_, let marks, let last) where round.isListing:
            self.tombstones.round?.lists[node] = marks
            self.tombstones.round?.last = min(round.last, last)
        case .quiet where !round.isListing: break
        case .refused: return self.endTombstoneRound(after: self.options.deletion.retryInterval)
        case .list, .listed, .finish, .finishFor, .marker, .quiet, .drop: return
        }
        self.tombstones.round?.waiting.removeAll { $0 == node }
        guard self.tombstones.round?.waiting.isEmpty ?? false else { return }
        if round.isListing { self.compareTombstones() } else { self.dropTombstones() }
    }

    /// All lists are here: only what all owners have alike goes on.
    private mutating func compareTombstones() {
        guard var round = self.tombstones.round else { return }
        var all: [TombstoneMark] = []
        let rings = [self.ring] + self.regions.remotes.compactMap(\.ring)
        for (node, marks) in round.lists.sorted(by: { $0.key < $1.key }) {
            for mark in marks where mark.token <= round.last && all.count < TombstoneMark.countMax {
                let owners = rings.flatMap { $0.owners(of: $0.partition(of: mark.token)) }
                // The first owner's list names each tombstone once.
                guard owners.first == node,
                    owners.dropFirst().allSatisfy({ round.lists[$0].map { $0.holds(mark) } ?? false })
                else { continue }
                all.append(mark)
                for owner in owners { round.drops[owner, default: []].append(mark) }
            }
        }
        // What many deletes leave must not take the machine from clients at once, and yet not grow for ever.
        let count = self.tombstones.count
        self.tombstones.count = round.last.rawValue < .max ? count + count / 8 + 1 : count - count / 8
        let isNothing = round.lists.values.allSatisfy(\.isEmpty)
        round.lists = [:]
        round.isListing = false
        round.waiting = round.members
        self.tombstones.round = round
        guard round.drops.isEmpty else { return self.tellCollectors(.finishFor(round: round.number, marks: all)) }
        self.passTombstones(upTo: round.last)
        let options = self.options.deletion
        let pause = isNothing && round.coversRing ? options.restInterval : options.retryInterval
        self.endTombstoneRound(after: max(pause, self.spacing(after: round)))
    }

    /// The shortest pause after a completed round.
    ///
    /// Among n members a round costs about n² messages, so a pause proportional to n keeps the rate of each member
    /// constant. A round that covered only part of the ring had full lists, and the backlog must not wait.
    private func spacing(after round: TombstoneRound) -> TimeSpan {
        guard round.coversRing, round.members.count > DeletionOptions.unspacedMembersMax else { return .zero }
        return self.options.deletion.retryInterval * Int64(round.members.count) / 2
    }

    /// All are quiet: nothing older than the listed tombstones exists any more.
    private mutating func dropTombstones() {
        guard let round = self.tombstones.round else { return }
        self.passTombstones(upTo: round.last)
        // Clients who delete much come first: what they leave can wait.
        let pause = self.now.rest(3, since: round.began).since(self.now.instant)
        self.endTombstoneRound(after: max(pause, self.spacing(after: round)))
        for (node, marks) in round.drops.sorted(by: { $0.key < $1.key }) {
            let message = TombstoneMessage.drop(round: round.number, marks: marks)
            if node == self.me {
                self.onTombstones(from: self.me, message)
            } else {
                self.say(node, .tombstones(message))
            }
        }
    }

    private mutating func passTombstones(upTo last: Token) {
        self.tombstones.from = Token(rawValue: last.rawValue &+ 1)
    }

    /// Ends the round that this node leads, however far it is.
    private mutating func endTombstoneRound(after span: TimeSpan) {
        self.tombstones.round = nil
        self.tombstones.nextAt = self.now.instant.advanced(by: span)
    }

    /// A connection of `node` has begun or ended: what was said over the one before it may be lost.
    mutating func interruptTombstones(by node: NodeID) {
        if self.tombstones.round?.members.contains(node) ?? false {
            self.endTombstoneRound(after: self.options.deletion.retryInterval)
        }
        self.leaveTombstones()
    }
}

extension [TombstoneMark] {
    /// Whether the sorted list names `mark`.
    fileprivate func holds(_ mark: TombstoneMark) -> Bool {
        var (low, high) = (0, self.count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < mark { low = middle + 1 } else { high = middle }
        }
        return low < self.count && self[low] == mark
    }
}
