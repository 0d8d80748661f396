import GyreBase
import GyreCausality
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
            self.removeTombstones(part.listed, marks, isLedHere: !self.remoteNodes.contains(node))
        case .listed, .quiet, .refused: self.onTombstoneAnswer(from: node, message)
        }
    }

    private mutating func tellLeader(_ part: TombstonePart, _ message: TombstoneMessage) {
        if part.leader == self.me { return self.onTombstoneAnswer(from: self.me, message) }
        self.say(part.leader, .tombstones(message))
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
        self.tombstones.part = TombstonePart(number: round, leader: leader, view: view, from: from)
        guard view == self.collectionView, self.mayCollect, self.collectors.first == leader else {
            return self.leaveTombstones()
        }
        let tag = self.diskTag(.deletion(.list(round: round)))
        let count = min(countMax, self.options.deletion.countMax)
        self.store(.endings(tag, .tombstones(from: from, after: nil, countMax: count)))
    }

    /// The disk has listed tombstones; all that it shows is synced.
    private mutating func onTombstonesListed(_ round: UInt64, _ outcome: StorageOutcome) {
        guard let part = self.tombstones.part, part.number == round else { return }
        guard case .listed(let page) = outcome else { return self.leaveTombstones() }
        let listed = page.entries.compactMap { self.offer($0) }
        self.tombstones.part?.setListed(listed)
        let marks = listed.map(\.mark)
        let last = page.next.map { Token(rawValue: max(1, $0.token.rawValue) - 1) } ?? Token(rawValue: .max)
        self.sendLingering(among: listed, from: part.from, through: last)
        self.tellLeader(part, .listed(round: round, marks: marks.sorted(), last: last))
    }

    /// What a round may do with a listed record; nil for nothing, as yet.
    private mutating func offer(_ entry: ListedObject) -> RoundEntry? {
        guard let digest = entry.digest, let siblings = try? Siblings(encoded: entry.record) else { return nil }
        let name = entry.name
        let isDropped = siblings.isDroppable
        guard isDropped || self.mergesByRules(in: name.bucket) else {
            // Its bucket shows siblings again.
            if self.hasAdopted(.merging), entry.hasExpiry {
                self.tombstones.expiring += 1
                let moment = self.believesExpiries(of: siblings) ? self.collectedBefore(self.now) : .ended
                let tag = self.diskTag(.deletion(.collect(name)))
                self.store(.collect(tag, name, expiredBefore: moment))
            }
            return nil
        }
        // A joining write aborts a `WATCH`, so mere hidden numbers wait longer.
        let hasOnlyHidden = !isDropped && siblings.versions.count == 1
        guard siblings.hasRested(at: hasOnlyHidden ? self.collectedBefore(self.now) : self.now.wall),
            self.believesExpiries(of: siblings)
        else { return nil }
        if isDropped { self.noteRemovable(siblings) }
        // Who watches a missing key knows its context, and no more.
        let mark =
            isDropped ? RecordDigest(of: Siblings(context: siblings.context, sorted: []).encoded, name: name) : digest
        return RoundEntry(
            name: name, digest: digest, mark: TombstoneMark(token: name.token, digest: mark.rawValue),
            isDropped: isDropped)
    }

    // MARK: - Ending what is under way

    private mutating func beginEnding() {
        // What the disk was asked before, it has done when it answers this: who is banned is on it by then, and can never be forgotten.
        let tag = self.diskTag(.deletion(.pass))
        self.store(.endings(tag, .tombstones(from: Token(rawValue: .max), after: nil, countMax: 1)))
        self.setPhase(.ending(self.tagsHoldingRecords, isSecond: false))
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
            let left = tags.filter { self.isInFlight($0) }
            guard left.isEmpty else { return self.setPhase(.ending(left, isSecond: isSecond)) }
            if isSecond { return self.sendMarkers(part) }
            // What is over may have left something to the disk.
            self.setPhase(.ending(self.diskWork.tags, isSecond: true))
        case .marked:
            guard self.collectors.allSatisfy({ part.markers.contains($0) }) else { return }
            // What came before the markers may still wait for the disk.
            self.setPhase(.settling(self.tagsHoldingReceivedRecords))
        case .settling(let tags):
            let left = tags.filter { self.isInFlight($0) }
            guard left.isEmpty else { return self.setPhase(.settling(left)) }
            guard self.isStillQuiet(part) else { return self.leaveTombstones() }
            self.setPhase(.quiet)
            self.tellLeader(part, .quiet(round: part.number))
        }
    }

    private mutating func setPhase(_ phase: TombstonePart.Phase) { self.tombstones.part?.setPhase(phase) }

    /// Sends the marker to everybody once nothing here can be older than the tombstones that are listed.
    private mutating func sendMarkers(_ part: TombstonePart) {
        let members = self.collectors
        guard part.view == self.collectionView, self.mayCollect, members.allSatisfy({ self.canTell($0) }) else {
            return self.leaveTombstones()
        }
        // Hints go home by themselves, and with them what was read from those of others.
        guard !self.handoff.hasHints, self.tombstones.hintReaders.isEmpty else { return }
        self.tombstones.part?.hintsMet = self.tombstones.hintsMet
        self.setPhase(.marked)
        for node in members where node != self.me { self.say(node, .tombstones(.marker(round: part.number))) }
        self.onTombstones(from: self.me, .marker(round: part.number))
    }

    /// Whether no hint was met since the own marker, and the members are the same.
    private func isStillQuiet(_ part: TombstonePart) -> Bool {
        part.view == self.collectionView && self.mayCollect && !self.handoff.hasHints
            && part.hintsMet == self.tombstones.hintsMet
    }

    /// The get or hold with `tag` was told what a hint says, which may be older than a tombstone that all owners have.
    mutating func noteHintRead(by tag: UInt64) {
        self.tombstones.hintsMet &+= 1
        self.tombstones.hintReaders.append(tag)
    }

    // MARK: - Removing

    /// So many records does one owner join after a round; the others wait for a later one.
    private static let joinsMax = 64

    /// Removes or joins those of the `listed` records that the leader names, where nothing was written since.
    private mutating func removeTombstones(_ listed: [RoundEntry], _ marks: [TombstoneMark], isLedHere: Bool) {
        var wanted = marks.sorted()[...]
        var objects: [ListedTombstone] = []
        var joins = 0
        for entry in listed {
            wanted = wanted.drop { $0 < entry.mark }
            guard wanted.first == entry.mark else { continue }
            if entry.isDropped {
                objects.append((entry.name, entry.digest))
            } else if joins < Self.joinsMax,
                // One region joins, or the results would be siblings again.
                self.buckets.table.properties(of: entry.name.bucket)?.home.map({ $0.region == self.regions.name })
                    ?? isLedHere,
                self.ring.owners(of: self.ring.partition(of: entry.name.token)).first == self.me
            {
                joins += 1
                let id = RequestID(client: entry.digest.rawValue, sequence: self.transactions.nextTag())
                self.begin(.settle(entry.digest), id, entry.name, .nobody, timeout: Self.waitMost)
            }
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
