import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage

/// Collecting tombstones, the side of every member, owner or not.
///
/// What is older than a tombstone can be in an operation under way, in a message, in a hint, on a disk. So each member ends what it
/// began before all owners had listed the tombstone, then sends a marker to every other one, behind all that it said before. Whoever has
/// all markers has met all that could still come.
extension Node {
    /// Another member, or this node itself, says something about a round.
    mutating func onTombstones(from node: NodeID, _ message: TombstoneMessage) {
        switch message {
        case .list(let round, let view, let from, let countMax):
            self.listTombstones(round, view, from: from, countMax: Int(countMax), for: node)
        case .finishFor(let round, let marks):
            self.event(.collecting(marks))
            self.onTombstones(from: node, .finish(round: round))
        case .finish(let round):
            guard self.tombstones.part?.number == round, self.tombstones.part?.leader == node else { return }
            self.beginEnding()
        case .marker(let round):
            guard self.tombstones.part?.number == round, self.tombstones.part?.markers.contains(node) == false else {
                return
            }
            self.tombstones.part?.markers.append(node)
        case .drop(let round, let marks):
            guard let part = self.tombstones.part, part.number == round, part.leader == node, case .quiet = part.phase
            else { return }
            self.tombstones.part = nil
            self.removeTombstones(part.listed, marks)
        case .listed, .quiet, .refused: self.onTombstoneAnswer(from: node, message)
        }
    }

    private mutating func tellLeader(_ part: TombstonePart, _ message: TombstoneMessage) {
        if part.leader == self.me { return self.onTombstoneAnswer(from: self.me, message) }
        self.send(part.leader, .tombstones(message))
    }

    /// Takes no further part in the round, and says so.
    mutating func leaveTombstones() {
        guard let part = self.tombstones.part else { return }
        self.tombstones.part = nil
        self.tellLeader(part, .refused(round: part.number))
    }

    // MARK: - Listing

    private mutating func listTombstones(
        _ round: UInt64, _ view: UInt64, from: Token, countMax: Int, for leader: NodeID
    ) {
        self.tombstones.part = TombstonePart(number: round, leader: leader, view: view)
        guard view == self.collectionView, self.mayCollect, self.collectors.first == leader else {
            return self.leaveTombstones()
        }
        let tag = self.diskTag(.deletion(.list(round: round)))
        let count = min(countMax, self.options.deletion.countMax)
        self.store(.endings(tag, .tombstones(from: from, after: nil, countMax: count)))
    }

    /// The disk has listed tombstones; all that it shows is synced.
    private mutating func onTombstonesListed(_ round: UInt64, _ outcome: StorageOutcome) {
        guard let part = self.tombstones.part, part.number == round, case .listed(let page) = outcome else { return }
        self.tombstones.part?.listed = page.entries.map { ($0.name, $0.digest) }
        let marks = page.entries.compactMap { entry in
            entry.digest.map { TombstoneMark(token: entry.name.token, digest: $0.rawValue) }
        }
        let last = page.next.map { Token(rawValue: max(1, $0.token.rawValue) - 1) } ?? Token(rawValue: .max)
        self.tellLeader(part, .listed(round: round, marks: marks.sorted(), last: last))
    }

    // MARK: - Ending what is under way

    private mutating func beginEnding() {
        // What the disk was asked before, it has done when it answers this: who is banned is on it by then, and can never be forgotten.
        let tag = self.diskTag(.deletion(.pass))
        self.store(.endings(tag, .tombstones(from: Token(rawValue: .max), after: nil, countMax: 1)))
        self.setPhase(.ending(self.workUnderWay, isSecond: false))
    }

    /// The tags of all that may still send or store a record that was read or sent before now.
    private var workUnderWay: [UInt64] {
        [
            self.puts.tags, self.gets.tags, self.locks.allTags, self.handoff.deliveries.tags, self.healing.heals.tags,
            self.healing.exchanges.tags, self.healing.served.tags, self.diskWork.tags,
            self.transactions.underWay.sorted(),
        ].flatMap(\.self)
    }

    private func isUnderWay(_ tag: UInt64) -> Bool {
        switch OperationKind(rawValue: tag >> 60) {
        case .put: self.puts.index(of: tag) != nil
        case .get: self.gets.index(of: tag) != nil
        case .delivery: self.handoff.deliveries.index(of: tag) != nil
        case .heal: self.healing.heals.index(of: tag) != nil
        case .exchange: self.healing.exchanges.index(of: tag) != nil
        case .served: self.healing.served.index(of: tag) != nil
        case .replica: self.diskWork.index(of: tag) != nil
        case .transaction: self.transactions.underWay.contains(tag)
        case .lock: self.locks.index(of: tag) != nil
        case .forward, .inspection, .explain, .list, .clear, nil: false
        }
    }

    /// Goes on as far as what is under way allows; wanted with every tick.
    mutating func continueTombstones() {
        if !self.tombstones.hintReaders.isEmpty {
            self.tombstones.hintReaders.removeAll { self.gets.index(of: $0) ?? self.locks.index(of: $0) == nil }
        }
        self.leadTombstones()
        guard let part = self.tombstones.part else { return }
        switch part.phase {
        case .listing, .quiet: break
        case .ending(let tags, let isSecond):
            let left = tags.filter { self.isUnderWay($0) }
            guard left.isEmpty else { return self.setPhase(.ending(left, isSecond: isSecond)) }
            if isSecond { return self.sendMarkers(part) }
            // What is over may have left something to the disk.
            self.setPhase(.ending(self.diskWork.tags, isSecond: true))
        case .marked:
            guard self.collectors.allSatisfy({ part.markers.contains($0) }) else { return }
            // What came before the markers may still wait for the disk.
            self.setPhase(.settling(self.diskWork.tags))
        case .settling(let tags):
            let left = tags.filter { self.isUnderWay($0) }
            guard left.isEmpty else { return self.setPhase(.settling(left)) }
            guard self.isStillQuiet(part) else { return self.leaveTombstones() }
            self.setPhase(.quiet)
            self.tellLeader(part, .quiet(round: part.number))
        }
    }

    private mutating func setPhase(_ phase: TombstonePart.Phase) { self.tombstones.part?.phase = phase }

    /// Sends the marker to everybody once nothing here can be older than the tombstones that are listed.
    private mutating func sendMarkers(_ part: TombstonePart) {
        let members = self.collectors
        guard part.view == self.collectionView, self.mayCollect, members.allSatisfy({ self.isReachable($0) }) else {
            return self.leaveTombstones()
        }
        // Hints go home by themselves, and with them what was read from those of others.
        guard self.handoff.targets.isEmpty, self.tombstones.hintReaders.isEmpty else { return }
        self.tombstones.part?.hintsMet = self.tombstones.hintsMet
        self.setPhase(.marked)
        for node in members where node != self.me { self.send(node, .tombstones(.marker(round: part.number))) }
        self.onTombstones(from: self.me, .marker(round: part.number))
    }

    /// Whether no hint was met since the own marker, and the members are the same.
    private func isStillQuiet(_ part: TombstonePart) -> Bool {
        part.view == self.collectionView && self.mayCollect && self.handoff.targets.isEmpty
            && part.hintsMet == self.tombstones.hintsMet
    }

    /// The get or hold with `tag` was told what a hint says, which may be older than a tombstone that all owners have.
    mutating func noteHintRead(by tag: UInt64) {
        self.tombstones.hintsMet &+= 1
        self.tombstones.hintReaders.append(tag)
    }

    // MARK: - Removing

    /// Removes those of the `listed` tombstones that the leader names, where nothing was written since.
    private mutating func removeTombstones(_ listed: [ListedTombstone], _ marks: [TombstoneMark]) {
        var wanted = marks.sorted()[...]
        var objects: [ListedTombstone] = []
        for tombstone in listed {
            guard let digest = tombstone.digest else { continue }
            let mark = TombstoneMark(token: tombstone.name.token, digest: digest.rawValue)
            wanted = wanted.drop { $0 < mark }
            if wanted.first == mark { objects.append(tombstone) }
        }
        for start in stride(from: 0, to: objects.count, by: StorageRequest.pieceMax) {
            let piece = Array(objects[start..<min(start + StorageRequest.pieceMax, objects.count)])
            let tag = self.diskTag(.deletion(.remove(piece)))
            self.store(.remove(tag, piece))
        }
    }

    /// The disk has answered about tombstones or expired values.
    mutating func onDeletionWork(_ work: DeletionWork, _ outcome: StorageOutcome) {
        switch work {
        case .list(let round): self.onTombstonesListed(round, outcome)
        case .pass: break
        case .remove(let objects):
            guard case .removed(let gone) = outcome else { return }
            for (object, isGone) in zip(objects, gone) where isGone {
                self.counters.tombstonesCollected += 1
                self.trees.forest.onChange(object.name.token, old: object.digest?.rawValue, new: nil)
            }
        case .expired: self.onExpiredListed(outcome)
        case .collect(let name): self.onExpiredCollected(name, outcome)
        case .notice: self.onNoticesListed(outcome)
        }
    }
}
