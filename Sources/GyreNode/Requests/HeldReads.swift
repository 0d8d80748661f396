import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Reading an object that its owners hold (docs/internals/conditional-writes.md).
extension Node {
    /// Lets fallbacks make up for owners that cannot be read, as they do for a get. False where there are too few readers even so.
    mutating func chooseReaders(_ index: Int, among owners: [NodeID]) -> Bool {
        (self.holds[index].readers, self.holds[index].standIns) = (owners, [])
        let needs = self.holds[index].needs
        guard owners.count < needs.all else { return true }
        let name = self.holds[index].name
        let replicas = self.replicaSet(of: name.token, isSloppy: self.allowsFallbacks(in: name.bucket), isRead: true)
        for place in replicas.replaced {
            let node = replicas.node(at: place)
            guard let owner = replicas.target(at: place), !owners.contains(node) else { continue }
            self.holds[index].readers.append(node)
            self.holds[index].standIns.append((node, owner))
        }
        return self.holds[index].readers.count >= needs.all && owners.count >= needs.primaries
    }

    /// All hold the object: it is read from every owner that can be reached, since a write that fallbacks took is known to one of
    /// them only.
    mutating func readHeld(_ index: Int) {
        let readers = self.holds[index].readers
        self.holds[index].phase = .reading(since: self.now.instant)
        self.holds[index].answers = Array(repeating: nil, count: readers.count)
        // This node is the first, if it is an owner.
        for (place, node) in readers.enumerated() { self.fetchHeld(index, from: node, whole: place == 0) }
    }

    private mutating func fetchHeld(_ index: Int, from node: NodeID, whole: Bool) {
        let (tag, name, wish) = (self.holds.tag(index), self.holds[index].name, self.holds[index].wish)
        switch (self.holds[index].owner(replacedBy: node), node == self.me) {
        case (nil, true): self.store(.read(StorageTag(rawValue: tag), name, wish.depth))
        case (nil, false): self.send(node, wish.fetch(tag, name, whole: whole))
        case (let owner?, true): self.store(.hint(StorageTag(rawValue: tag), .read(target: owner, name, .record)))
        case (let owner?, false): self.send(node, .fetchHint(tag: tag, target: owner, name: name, whole: whole))
        }
    }

    /// The own disk has answered.
    mutating func onHeldRead(_ tag: UInt64, _ outcome: StorageOutcome) {
        let answer: FetchOutcome =
            switch outcome {
            case .record(let record, _): .record(record)
            case .absent: .absent
            default: .corrupt
            }
        if case .corrupt = answer, let index = self.holds.index(of: tag),
            self.holds[index].owner(replacedBy: self.me) == nil
        {
            self.beginHeal(self.holds[index].name)
        }
        self.onHeld(from: self.me, tag, answer)
    }

    /// An owner has said what it has.
    mutating func onHeld(from node: NodeID, _ tag: UInt64, _ outcome: FetchOutcome) {
        guard let index = self.holds.index(of: tag) else { return }
        if case .asking = self.holds[index].phase {
            // It speaks an older version of the protocol, without claims.
            return self.onClaimAnswer(from: node, tag, .holds)
        }
        guard case .reading = self.holds[index].phase, let place = self.holds[index].readers.firstIndex(of: node),
            case .none = self.holds[index].answers[place]
        else { return }
        // A late answer to the question before.
        if self.holds[index].wish.after == nil, case .record(let record) = outcome, Siblings.isTail(record) { return }
        if outcome != .absent, self.holds[index].owner(replacedBy: node) != nil { self.noteHintRead(by: tag) }
        if !outcome.isReading, self.holds[index].owners.contains(node) {
            return self.chooseOthers(index, than: node)
        }
        self.holds[index].answers[place] = outcome
        self.compareHeld(index)
    }

    /// Fetches whole records from owners whose digest says that they know something else than the one record that is here, and goes on
    /// once nothing is missing.
    mutating func compareHeld(_ index: Int) {
        guard let base = self.holds[index].answers[0] else { return }
        guard self.holds[index].readers.count > 1 else { return self.concludeHold(index) }
        let name = self.holds[index].name
        var known: UInt64 = 0
        if case .record(let record) = base { known = RecordDigest(of: record, name: name).rawValue }
        for (place, node) in self.holds[index].readers.enumerated() {
            guard case .digest(let digest) = self.holds[index].answers[place], digest != known else { continue }
            self.holds[index].answers[place] = nil
            self.fetchHeld(index, from: node, whole: true)
        }
        if !self.holds[index].answers.contains(where: { $0 == nil }) {
            self.concludeHold(index)
        }
    }

    /// All is known: the client is told, or the put is done.
    private mutating func concludeHold(_ index: Int) {
        if let failure = self.holds[index].shortage {
            self.counters.unavailable += 1
            return self.endHold(index, .failed(failure))
        }
        guard let (record, doDiffer) = self.holds[index].merged else {
            self.counters.malformedMessages += 1
            return self.endHold(index, .failed(.corrupt))
        }
        let (name, wish, target) = (self.holds[index].name, self.holds[index].wish, self.holds[index].target)
        guard wish.isMet(by: record) else {
            self.holds[index].wish.after = nil
            // All have just answered, and a long journal takes its time.
            self.holds[index].rounds += 3
            return self.readHeld(index)
        }
        if doDiffer, Siblings.isTail(record) {
            // The last entry may still be on its way to an owner from another node, and the next one would overtake it.
            for (node, answer) in zip(self.holds[index].readers, self.holds[index].answers)
            where answer != .record(record) && self.holds[index].owner(replacedBy: node) == nil {
                self.repair(name, at: node, with: record)
            }
        }
        let response = self.found(record, name, wish, self.now.wall)
        self.holds[index].phase = .held
        self.holds[index].answers = []
        self.holds[index].read = (record, self.now.wall)
        if case .found(let shown) = response { self.holds[index].latest = Siblings.latestTime(of: shown) }
        guard case .put(var put) = self.holds[index].put else { return self.answer(target, response) }
        guard case .notFound(let context) = response else {
            return self.endHold(index, response == .failed(.corrupt) ? response : .failed(.exists))
        }
        put.ifAbsent = false
        put.seen = .given(context)
        self.writeHeld(index, .put(put), target)
    }

    /// Whoever holds the object must be heard, and so must R replicas; other owners are asked in case they know more.
    mutating func passBySilentReaders(_ index: Int) {
        for (node, answer) in zip(self.holds[index].readers, self.holds[index].answers)
        where answer == nil && node != self.me {
            self.peers.quiet.look(at: node, self.now.instant)
        }
        if let silent = self.holds[index].silentOwner {
            return self.chooseOthers(index, than: silent)
        }
        let isNeeded = self.holds[index].shortage != nil
        for (place, node) in self.holds[index].readers.enumerated() where self.holds[index].answers[place] == nil {
            if !isNeeded || self.peers.quiet.silence(of: node, at: self.now.instant) >= QuietPeers.most {
                self.holds[index].answers[place] = .overloaded
            }
        }
        self.holds[index].phase = .reading(since: self.now.instant)
        self.compareHeld(index)
    }
}
