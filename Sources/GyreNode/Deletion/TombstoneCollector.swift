import GyreBase
import GyreMessages
import GyreRing
import GyreStorage

/// What tombstone collection needs from its node.
protocol TombstoneHost: NodeContext, ~Copyable {
    /// The members of all regions, sorted. Any of them may store a version that is older than a tombstone.
    var collectors: [NodeID] { get }
    /// A hash of the members and rings of all regions. A round ends if it changes.
    var collectionView: UInt64 { get }
    var ringsOfAllRegions: [Ring] { get }
    /// Whether tombstones may be collected. Not while data moves between owners, because it may be older than they are.
    var mayCollect: Bool { get }
    var hasHints: Bool { get }
    var tagsHoldingRecords: [UInt64] { get }
    var tagsHoldingReceivedRecords: [UInt64] { get }
    var diskWorkTags: [UInt64] { get }
    /// Whether this region is linked, and all its links have room for more records.
    var canSendToOtherRegions: Bool { get }

    func isInFlight(_ tag: UInt64) -> Bool
    func isRemote(_ node: NodeID) -> Bool
    /// Whether a node of any region can be reached.
    func canTell(_ node: NodeID) -> Bool

    /// Sends a message to a node of any region.
    mutating func say(_ node: NodeID, _ message: PeerMessage)
    /// Returns the `RoundEntry` for a listed record, or nil if the record may not be collected yet.
    mutating func offer(_ entry: ListedObject) -> RoundEntry?
    /// Begins to join a record's siblings into one version, if that is this node's task.
    mutating func tryToJoinSiblings(of entry: RoundEntry, isLedHere: Bool) -> Bool
    /// Updates the Merkle tree after the disk has removed a tombstone.
    mutating func noteRemoved(_ tombstone: ListedTombstone)
    mutating func sendToOtherRegions(_ names: [ObjectName])
}

/// Removes tombstones once no older version can exist anywhere (docs/internals/repair.md#garbage-collection).
///
/// No clock can prove that, so the member with the lowest ID leads a round that asks every member. An older version can
/// be in an operation, a message or a hint, or on a disk. Each member therefore finishes the operations that it began
/// before all owners had listed the tombstone, and then sends a marker to every other member. A member that has all
/// markers has received everything that was sent before them.
final class TombstoneCollector<Host: TombstoneHost & ~Copyable> {
    /// The round that this node leads.
    private var round: TombstoneRound?
    /// The number of the last round that this node has led. Each incarnation starts at another number.
    private var number: UInt64
    /// The earliest time for the next round.
    private var nextAt = Instant.start
    /// The token at which the next round begins.
    private var from = Token(rawValue: 0)
    /// How many tombstones each owner is asked for. It grows while owners have more than that, and shrinks otherwise.
    private var count = 0
    /// This node's part in a round, whichever node leads it.
    private var part: TombstonePart?
    private var lingering = LingeringTombstones()
    /// Counts the hints that were stored here or read from other nodes. Any hint may contain a deleted value.
    private var hintsMet: UInt64 = 0
    /// The tags of the reads that have seen a hint, and may still pass its record on.
    private var hintReaders: [UInt64] = []

    init(incarnation: UInt64) { self.number = incarnation }

    /// Notes that a hint was stored. If this node has already sent its marker, it can no longer confirm the round.
    func noteHintStored() { self.hintsMet &+= 1 }

    func checkInvariants() throws(InvariantViolation) {
        if let round = self.round {
            try require(round.number == self.number, "an earlier tombstone round is still open")
            try require(!round.waiting.isEmpty, "a tombstone round waits for no member")
            try require(round.isListing || !round.drops.isEmpty, "a tombstone round continues without tombstones")
        }
        if let part = self.part {
            try require(part.hintsMet <= self.hintsMet, "a marker was sent after hints that were never counted")
        }
    }

    // MARK: - Leading a round

    /// Begins the next round when it is due and possible.
    private func lead(_ host: inout Host) {
        guard host.now.instant >= self.nextAt else { return }
        if let round = self.round {
            guard host.now.instant.since(round.began) >= host.options.deletion.roundTimeout else { return }
            return self.endRound(after: host.options.deletion.retryInterval, &host)
        }
        self.nextAt = host.now.instant.advanced(by: host.options.deletion.retryInterval)
        let members = host.collectors
        guard members.first == host.me, host.mayCollect, members.allSatisfy({ host.canTell($0) })
        else { return }
        self.number &+= 1
        let round = TombstoneRound(
            number: self.number, members: members, from: self.from, began: host.now.instant,
            waiting: members)
        self.round = round
        let options = host.options.deletion
        // Limit the combined size of all members' lists to 16 × `countMax`.
        let most = min(options.countMax, options.countMax * 16 / members.count)
        self.count = max(min(options.countLeast, most), min(self.count, most))
        self.tellCollectors(
            .list(
                round: round.number, view: host.collectionView, from: round.from,
                countMax: UInt32(max(1, self.count))), &host)
    }

    private func tellCollectors(_ message: TombstoneMessage, _ host: inout Host) {
        guard let members = self.round?.members else { return }
        for node in members where node != host.me { host.say(node, .tombstones(message)) }
        self.onMessage(from: host.me, message, &host)
    }

    /// Handles a member's answer on the leader. The member may be this node.
    private func onAnswer(from node: NodeID, _ message: TombstoneMessage, _ host: inout Host) {
        guard let round = self.round, round.number == message.round, round.waiting.contains(node) else {
            return
        }
        switch message {
        case .listed(_, let marks, let last) where round.isListing:
            self.round?.lists[node] = marks
            self.round?.last = min(round.last, last)
        case .quiet where !round.isListing: break
        case .refused: return self.endRound(after: host.options.deletion.retryInterval, &host)
        case .list, .listed, .finish, .marker, .quiet, .drop: return
        }
        self.round?.waiting.removeAll { $0 == node }
        guard self.round?.waiting.isEmpty ?? false else { return }
        if round.isListing { self.compareLists(&host) } else { self.dropTombstones(&host) }
    }

    /// Called when all lists have arrived. Continues with the tombstones that are identical on all their owners.
    private func compareLists(_ host: inout Host) {
        guard var round = self.round else { return }
        var all: [TombstoneMark] = []
        let rings = host.ringsOfAllRegions
        for (node, marks) in round.lists.sorted(by: { $0.key < $1.key }) {
            for mark in marks where mark.token <= round.last && all.count < TombstoneMark.countMax {
                let owners = rings.flatMap { $0.owners(of: $0.partition(of: mark.token)) }
                // Take each tombstone from its first owner's list only, to avoid duplicates.
                guard owners.first == node,
                    owners.dropFirst().allSatisfy({ round.lists[$0].map { $0.holds(mark) } ?? false })
                else { continue }
                all.append(mark)
                for owner in owners { round.drops[owner, default: []].append(mark) }
            }
        }
        // Adapt the list size gradually, so that a backlog neither slows clients suddenly nor grows without bound.
        let count = self.count
        self.count = round.last.rawValue < .max ? count + count / 8 + 1 : count - count / 8
        let isNothing = round.lists.values.allSatisfy(\.isEmpty)
        round.lists = [:]
        round.isListing = false
        round.waiting = round.members
        self.round = round
        guard round.drops.isEmpty else {
            return self.tellCollectors(.finish(round: round.number, marks: all), &host)
        }
        self.advance(upTo: round.last)
        let options = host.options.deletion
        let pause = isNothing && round.coversRing ? options.restInterval : options.retryInterval
        self.endRound(after: max(pause, self.spacing(after: round, host)), &host)
    }

    /// The shortest pause after a completed round.
    ///
    /// Among n members a round costs about n² messages, so a pause proportional to n keeps each member's message rate
    /// constant. There is no pause after a round that covered only part of the ring, because more tombstones are
    /// waiting.
    private func spacing(after round: TombstoneRound, _ host: borrowing Host) -> TimeSpan {
        guard round.coversRing, round.members.count > DeletionOptions.unspacedMembersMax else { return .zero }
        return host.options.deletion.retryInterval * Int64(round.members.count) / 2
    }

    /// Tells the owners to drop the tombstones. All members have confirmed that no older version exists.
    private func dropTombstones(_ host: inout Host) {
        guard let round = self.round else { return }
        self.advance(upTo: round.last)
        // Pause in proportion to the round's duration, because clients have priority over collection.
        let pause = host.now.rest(3, since: round.began).since(host.now.instant)
        self.endRound(after: max(pause, self.spacing(after: round, host)), &host)
        for (node, marks) in round.drops.sorted(by: { $0.key < $1.key }) {
            let message = TombstoneMessage.drop(round: round.number, marks: marks)
            if node == host.me {
                self.onMessage(from: host.me, message, &host)
            } else {
                host.say(node, .tombstones(message))
            }
        }
    }

    private func advance(upTo last: Token) {
        self.from = Token(rawValue: last.rawValue &+ 1)
    }

    /// Ends the round that this node leads, in any phase, and schedules the next one after `span`.
    private func endRound(after span: TimeSpan, _ host: inout Host) {
        self.round = nil
        self.nextAt = host.now.instant.advanced(by: span)
    }

    /// Abandons the round because a connection with `node` has opened or closed, so messages may have been lost.
    func interrupt(by node: NodeID, _ host: inout Host) {
        if self.round?.members.contains(node) ?? false {
            self.endRound(after: host.options.deletion.retryInterval, &host)
        }
        self.leaveRound(&host)
    }

    // MARK: - Taking part in a round

    /// Handles a message about a round, from another member or from this node.
    func onMessage(from node: NodeID, _ message: TombstoneMessage, _ host: inout Host) {
        switch message {
        case .list(let round, let view, let from, let countMax):
            self.listTombstones(round, view, from: from, countMax: Int(countMax), for: node, &host)
        case .finish(let round, let marks):
            host.event(.collecting(marks))
            guard self.part?.number == round, self.part?.leader == node else { return }
            self.beginEnding(&host)
        case .marker(let round):
            guard self.part?.number == round, self.part?.markers.contains(node) == false else {
                return
            }
            self.part?.markers.append(node)
        case .drop(let round, let marks):
            guard let part = self.part, part.number == round, part.leader == node, case .quiet = part.phase
            else { return }
            self.part = nil
            self.removeTombstones(part.listed, marks, isLedHere: !host.isRemote(node), &host)
        case .listed, .quiet, .refused: self.onAnswer(from: node, message, &host)
        }
    }

    private func tellLeader(_ part: TombstonePart, _ message: TombstoneMessage, _ host: inout Host) {
        if part.leader == host.me { return self.onAnswer(from: host.me, message, &host) }
        host.say(part.leader, .tombstones(message))
    }

    /// Withdraws from the round and informs the leader.
    private func leaveRound(_ host: inout Host) {
        guard let part = self.part else { return }
        self.part = nil
        self.tellLeader(part, .refused(round: part.number), &host)
    }

    // MARK: - Listing

    private func listTombstones(
        _ round: UInt64, _ view: UInt64, from: Token, countMax: Int, for leader: NodeID, _ host: inout Host
    ) {
        self.part = TombstonePart(number: round, leader: leader, view: view, from: from)
        guard view == host.collectionView, host.mayCollect, host.collectors.first == leader else {
            return self.leaveRound(&host)
        }
        let tag = host.diskTag(.tombstones(.list(round: round)))
        let count = min(countMax, host.options.deletion.countMax)
        host.store(.endings(tag, .tombstones(from: from, after: nil, countMax: count)))
    }

    /// Handles the disk's list of tombstones. All listed tombstones are durable.
    private func onTombstonesListed(_ round: UInt64, _ outcome: StorageOutcome, _ host: inout Host) {
        guard let part = self.part, part.number == round else { return }
        guard case .listed(let page) = outcome else { return self.leaveRound(&host) }
        let listed = page.entries.compactMap { host.offer($0) }
        self.part?.setListed(listed)
        let marks = listed.map(\.mark)
        let last = page.next.map { Token(rawValue: max(1, $0.token.rawValue) - 1) } ?? Token(rawValue: .max)
        self.sendLingering(among: listed, from: part.from, through: last, &host)
        self.tellLeader(part, .listed(round: round, marks: marks.sorted(), last: last), &host)
    }

    // MARK: - Waiting for operations in flight

    private func beginEnding(_ host: inout Host) {
        // This listing is a barrier: when the disk answers it, all earlier requests are complete. In particular, the
        // removal of members is then durable.
        let tag = host.diskTag(.tombstones(.barrier))
        host.store(.endings(tag, .tombstones(from: Token(rawValue: .max), after: nil, countMax: 1)))
        self.part?.setPhase(.ending(host.tagsHoldingRecords, isSecond: false))
    }

    /// Leads a round if one is due, and advances this node's part as operations finish. Called on every tick.
    func onTick(_ host: inout Host) {
        if !self.hintReaders.isEmpty {
            self.hintReaders.removeAll { !host.isInFlight($0) }
        }
        self.lead(&host)
        guard let part = self.part else { return }
        switch part.phase {
        case .listing, .quiet: break
        case .ending(let tags, let isSecond):
            let left = tags.filter { host.isInFlight($0) }
            guard left.isEmpty else {
                self.part?.setPhase(.ending(left, isSecond: isSecond))
                return
            }
            if isSecond { return self.sendMarkers(part, &host) }
            // The finished operations may have left storage requests in flight.
            self.part?.setPhase(.ending(host.diskWorkTags, isSecond: true))
        case .marked:
            guard host.collectors.allSatisfy({ part.markers.contains($0) }) else { return }
            // Records that arrived before the markers may still be waiting for the disk.
            self.part?.setPhase(.settling(host.tagsHoldingReceivedRecords))
        case .settling(let tags):
            let left = tags.filter { host.isInFlight($0) }
            guard left.isEmpty else {
                self.part?.setPhase(.settling(left))
                return
            }
            guard self.isStillQuiet(part, host) else { return self.leaveRound(&host) }
            self.part?.setPhase(.quiet)
            self.tellLeader(part, .quiet(round: part.number), &host)
        }
    }

    /// Sends the marker to every member once this node can have no version older than the listed tombstones.
    private func sendMarkers(_ part: TombstonePart, _ host: inout Host) {
        let members = host.collectors
        guard part.view == host.collectionView, host.mayCollect, members.allSatisfy({ host.canTell($0) }) else {
            return self.leaveRound(&host)
        }
        // Wait until local hints are delivered and the reads that saw other nodes' hints have ended.
        guard !host.hasHints, self.hintReaders.isEmpty else { return }
        self.part?.hintsMet = self.hintsMet
        self.part?.setPhase(.marked)
        for node in members where node != host.me { host.say(node, .tombstones(.marker(round: part.number))) }
        self.onMessage(from: host.me, .marker(round: part.number), &host)
    }

    /// Whether the membership is unchanged and no hint was stored or read since this node sent its marker.
    private func isStillQuiet(_ part: TombstonePart, _ host: borrowing Host) -> Bool {
        part.view == host.collectionView && host.mayCollect && !host.hasHints
            && part.hintsMet == self.hintsMet
    }

    /// Records that the get or lock operation `tag` has read a hint. The hint may contain a deleted value that the
    /// operation could write back, so the round must wait for the operation.
    func noteHintRead(by tag: UInt64) {
        self.hintsMet &+= 1
        self.hintReaders.append(tag)
    }

    // MARK: - Removing

    /// Removes or joins the `listed` records that match the leader's `marks`, unless they were written since.
    private func removeTombstones(_ listed: [RoundEntry], _ marks: [TombstoneMark], isLedHere: Bool, _ host: inout Host)
    {
        var wanted = marks.sorted()[...]
        var objects: [ListedTombstone] = []
        var joins = 0
        for entry in listed {
            wanted = wanted.drop { $0 < entry.mark }
            guard wanted.first == entry.mark else { continue }
            if entry.isDropped {
                objects.append((entry.name, entry.digest))
            } else if joins < DeletionOptions.joinsMax, host.tryToJoinSiblings(of: entry, isLedHere: isLedHere) {
                joins += 1
            }
        }
        for start in stride(from: 0, to: objects.count, by: StorageRequest.pieceMax) {
            let piece = Array(objects[start..<min(start + StorageRequest.pieceMax, objects.count)])
            let tag = host.diskTag(.tombstones(.remove(piece)))
            host.store(.remove(tag, piece))
        }
    }

    /// Handles the disk's reply to a request about tombstones.
    func onDiskReply(_ work: TombstoneWork, _ outcome: StorageOutcome, _ host: inout Host) {
        switch work {
        case .list(let round): self.onTombstonesListed(round, outcome, &host)
        case .barrier: break
        case .remove(let objects):
            guard case .removed(let gone) = outcome else { return }
            for (object, isGone) in zip(objects, gone) where isGone {
                host.counters.tombstonesCollected += 1
                host.noteRemoved(object)
            }
        }
    }

    /// Sends the lingering tombstones among those just listed to the other regions, which store them on all owners.
    private func sendLingering(among listed: [RoundEntry], from: Token, through last: Token, _ host: inout Host) {
        guard host.canSendToOtherRegions, let delay = host.options.deletion.lingerDelay
        else { return }
        let now = host.now.instant
        let names = self.lingering.takeDue(among: listed, from: from, through: last, at: now, delay: delay)
        guard !names.isEmpty else { return }
        host.sendToOtherRegions(names)
    }
}

extension [TombstoneMark] {
    /// Whether the list, which must be sorted, contains `mark`.
    fileprivate func holds(_ mark: TombstoneMark) -> Bool {
        var (low, high) = (0, self.count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle] < mark { low = middle + 1 } else { high = middle }
        }
        return low < self.count && self[low] == mark
    }
}
