import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Reading an object and then writing it as one step (docs/internals/conditional-writes.md).
///
/// The object is held at so many owners that any two holders share one, and it is read once all of them hold it. So it makes no
/// difference who coordinates, who can reach whom, and which owner was away.
extension Node {
    /// How long an object is waited for at most.
    private static let waitMost = TimeSpan.seconds(3)
    /// How soon owners are looked for again when too few can be reached.
    private static let lookInterval = TimeSpan.milliseconds(50)

    /// Begins a request that reads and then writes as one step, or the write that belongs to such a read; false for any other.
    mutating func holdsFirst(_ request: ClientRequest, _ target: ReplyTarget, timeout: TimeSpan) -> Bool {
        if case .hold = target { return false }
        switch request {
        case .get(let get):
            guard let id = get.hold else { return false }
            self.beginHold(id, get, put: nil, target, timeout: timeout)
        case .write(let write):
            if !self.holds.tags.isEmpty, let tag = self.holds.tags[write.id], let index = self.holds.index(of: tag),
                self.holds[index].put == nil
            {
                self.writeHeld(index, write, target)
                return true
            }
            guard case .put(let put) = write, put.ifAbsent else { return false }
            self.beginHold(put.id, GetRequest(name: put.name, headOnly: true), put: write, target, timeout: timeout)
        case .list, .admin: return false
        }
        return true
    }

    /// Holds the object of `get` for a request, and then answers with what is there, or does the `put` if nothing is.
    private mutating func beginHold(
        _ id: RequestID, _ get: GetRequest, put: WriteRequest?, _ target: ReplyTarget, timeout: TimeSpan
    ) {
        if let tag = self.holds.tags[id], let index = self.holds.index(of: tag) {
            guard put != nil, self.holds[index].followers.count < 16 else {
                return self.answer(target, .failed(.overloaded))
            }
            return self.holds[index].followers.append(target)
        }
        let deadline = self.now.instant.advanced(by: min(max(timeout, .milliseconds(1)), Self.waitMost))
        let needs = self.needed(by: .get(get), get.name) ?? (self.options.quorum.reads, 0)
        let index = self.holds.place(
            HoldOperation(
                id: id, name: get.name, target: target, put: put,
                wish: ReadWish(headOnly: get.headOnly, journal: get.journal), needs: needs, began: self.now.instant,
                deadline: deadline,
                trace: self.traces.incoming))
        self.chooseOwners(index)
    }

    // MARK: - Holding

    /// Picks owners that suffice, this node first since it costs nothing to ask, and asks the first of them.
    private mutating func chooseOwners(_ index: Int) {
        let token = self.holds[index].name.token
        let replicas = self.replicaSet(of: token, isSloppy: false, isRead: false)
        let overlap = self.overlap(in: self.holds[index].name.bucket)
        var readers: [NodeID] = []
        readers.reserveCapacity(replicas.owners.count)
        var isLonely = true
        for node in replicas.owners {
            let mayHold = node != self.me || !self.isRebuilding(token) && self.now.instant >= self.holds.from
            if self.isReachable(node), mayHold, !self.holds[index].unfit.contains(node) {
                readers.append(node)
            } else if self.membership.isAlive(node) {
                isLonely = false
            }
        }
        if readers.count > 1 { readers.sort { (Self.rank($0, token), $0) < (Self.rank($1, token), $1) } }
        var owners = readers
        if let own = readers.firstIndex(of: self.me), own > 0 { readers.insert(readers.remove(at: own), at: 0) }
        var (chosen, suffices) = (SlotSet(), false)
        for node in readers {
            guard !suffices, let place = replicas.owners.slot(of: node) else {
                owners.removeAll { $0 == node }
                continue
            }
            chosen.insert(place)
            suffices = replicas.suffices(chosen, overlap: overlap)
        }
        // Owners that everybody takes for dead decide nothing. What they still do, if they are not, is merged later.
        guard suffices || isLonely && !chosen.isEmpty, self.chooseReaders(index, among: readers) else {
            if isLonely { return self.failHold(index, got: readers.count) }
            // A cut that breaks connections is no better than a silent one.
            for node in replicas.owners where !self.isReachable(node) && self.membership.isAlive(node) {
                self.peers.quiet.look(at: node, self.now.instant)
            }
            self.holds[index].unfit = []
            self.holds[index].rounds += 1
            self.holds[index].phase = .looking(again: self.now.instant.advanced(by: Self.lookInterval))
            return
        }
        self.holds[index].isHeldByFew = !suffices
        if self.holds[index].isHeldByFew { self.counters.heldByFew += 1 }
        self.holds[index].owners = owners
        self.askNext(index)
    }

    /// So many owners have one among them that has every acknowledged write.
    mutating func overlap(in bucket: ByteBuffer) -> Int {
        self.options.quorum.replicas - self.standardWrites(of: bucket) + 1
    }

    /// The place of an owner in the order that all nodes agree on, whatever they know of the ring.
    private static func rank(_ node: NodeID, _ token: Token) -> UInt64 {
        StableHash.xxh3(node.rawValue, seed: token.rawValue)
    }

    /// Asks the next owner to hold the object, or reads it when all do.
    private mutating func askNext(_ index: Int) {
        guard self.holds[index].granted < self.holds[index].owners.count else {
            // The owners count from the deadline, however late their word is read.
            let from = min(self.now.instant, self.holds[index].deadline)
            self.holds[index].writeBy = from.advanced(by: self.options.claimLease)
            return self.readHeld(index)
        }
        let tag = self.holds.tag(index)
        let name = self.holds[index].name
        let node = self.holds[index].owners[self.holds[index].granted]
        let until = self.holds[index].deadline.advanced(by: self.options.claimFarewell)
        self.holds[index].phase = .asking(since: self.now.instant, isInLine: false)
        guard node == self.me else {
            let milliseconds = UInt32(clamping: until.since(self.now.instant).wholeMilliseconds)
            return self.send(node, .claim(.hold(tag: tag, milliseconds: milliseconds, name: name)))
        }
        let answer = self.admit(ClaimTable.Claim(holder: self.me, tag: tag, until: until), for: name)
        self.onClaimAnswer(from: self.me, tag, answer)
    }

    /// An owner holds the object, has somebody before us in line, or cannot hold it.
    mutating func onClaimAnswer(from node: NodeID, _ tag: UInt64, _ answer: ClaimTable.Answer) {
        guard let index = self.holds.index(of: tag), case .asking(let since, _) = self.holds[index].phase,
            self.holds[index].owners[self.holds[index].granted] == node
        else { return }
        switch answer {
        case .waits:
            self.holds[index].phase = .asking(since: since, isInLine: true)
            self.holds[index].inLineSince = self.holds[index].inLineSince ?? self.now.instant
        case .refused:
            self.holds[index].noteRefusal()
            guard self.now.instant < self.holds[index].deadline else { return self.failHold(index) }
            self.chooseOthers(index, than: node)
        case .holds:
            self.holds[index].granted += 1
            self.askNext(index)
        }
    }

    // MARK: - Writing

    /// Does the write that an object is held for, dated after what was read and before any that was under way meanwhile. Whoever holds
    /// it next must meet it, so it goes to as many owners as they count on.
    mutating func writeHeld(_ index: Int, _ request: WriteRequest, _ target: ReplyTarget) {
        let left = self.holds[index].writeBy.since(self.now.instant)
        guard case .held = self.holds[index].phase, left > .zero else {
            return self.answer(target, .failed(.overloaded))
        }
        self.holds[index].phase = .writing
        self.holds[index].isAppending = ClientRequest.write(request).isAppending
        self.holds[index].target = target
        let incoming = self.traces.incoming
        self.traces.incoming = incoming ?? self.holds[index].trace
        defer { self.traces.incoming = incoming }
        let needs = self.needed(by: .write(request), self.holds[index].name) ?? (0, 0)
        let standard = self.standardWrites(of: self.holds[index].name.bucket)
        let mayCountFallbacks = self.holds[index].isHeldByFew || needs.primaries >= max(needs.all, standard)
        var sizes = request.sizes
        if needs.all < standard { sizes.all = .standard }
        if !mayCountFallbacks { sizes.primaries = .matching }
        let write: WriteRequest
        switch request {
        case .put(var put):
            put.time = put.time ?? HybridTime(afterReading: self.holds[index].latest, at: self.now.wall)
            let read = self.holds[index].read
            put.metadata = Tally.carrying(read.record, in: put.metadata, seen: put.seen, at: read.at)
            (put.writes, put.primaryWrites) = sizes
            write = .put(put)
        case .delete(var delete):
            (delete.writes, delete.primaryWrites) = sizes
            write = .delete(delete)
        }
        self.onRequest(.write(write), .hold(self.holds.tag(index)), timeout: left)
    }

    /// Ends the writes that were done for holds and have their answer.
    mutating func endHeldWrites() {
        while !self.holds.writes.isEmpty {
            let (tag, answer) = self.holds.writes.removeFirst()
            guard let index = self.holds.index(of: tag) else { continue }
            if self.holds[index].isAppending, answer.refusesAppending {
                self.holds[index].phase = .held
                self.answer(self.holds[index].target, answer)
                continue
            }
            let id = self.holds[index].id
            var response = answer
            if case .stored(_, let acks, let needed) = answer {
                if self.now.instant >= self.holds[index].writeBy {
                    // An owner may have let somebody else in, who did not see this write.
                    response = .failed(.unknown(needed: needed, got: acks))
                } else if self.requestLog[id] == nil {
                    // Where another node coordinated, a client that asks again is answered from here.
                    self.requestLog.finish(id, response, at: self.now.instant)
                }
            }
            self.endHold(index, response)
        }
    }

    // MARK: - The end

    /// A client is done with what was held for its request. A write that is under way ends it by itself.
    mutating func release(_ id: RequestID) {
        guard let tag = self.holds.tags[id], let index = self.holds.index(of: tag) else { return }
        if case .writing = self.holds[index].phase { return }
        self.endHold(index, nil)
    }

    /// Answers whoever waits, and lets the owners go.
    mutating func endHold(_ index: Int, _ response: ClientResponse?) {
        self.letGo(index)
        let operation = self.holds.remove(index)
        guard let response else { return }
        self.answer(operation.target, response)
        for target in operation.followers { self.answer(target, response) }
    }

    /// Ends the claims at all owners that were asked.
    private mutating func letGo(_ index: Int) {
        let tag = self.holds.tag(index)
        let name = self.holds[index].name
        var asked = self.holds[index].owners.prefix(self.holds[index].granted)
        if case .asking = self.holds[index].phase {
            asked = self.holds[index].owners.prefix(self.holds[index].granted + 1)
            self.holds[index].phase = .looking(again: self.now.instant)
        }
        self.holds[index].owners = []
        self.holds[index].granted = 0
        for node in asked {
            if node == self.me {
                self.endClaim(tag, of: self.me, for: name)
            } else if self.peers.connected.contains(node) {
                self.send(node, .claim(.release(tag: tag, name: name)))
            } else {
                // It may hear us no longer, and yet think that we hear it.
                self.holds.releasesOwed.append(
                    ReleaseOwed(
                        node: node, tag: tag, name: name,
                        until: self.now.instant.advanced(by: self.options.claimFarewell)))
            }
        }
    }

    /// Tells a node that can be reached again what it holds in vain.
    mutating func sendReleasesOwed(to node: NodeID) {
        for owed in self.holds.releasesOwed where owed.node == node {
            self.send(node, .claim(.release(tag: owed.tag, name: owed.name)))
        }
        self.holds.releasesOwed.removeAll { $0.node == node }
    }

    mutating func chooseOthers(_ index: Int, than node: NodeID) {
        self.letGo(index)
        // A new tag: an answer to the claims of before must not be taken for one to those that come.
        var operation = self.holds.remove(index)
        operation.unfit.append(node)
        let index = self.holds.place(operation)
        self.chooseOwners(index)
    }

    /// Passes silent owners by, and ends what is past its time.
    mutating func expireHolds() {
        let now = self.now
        self.expireClaims()
        if !self.holds.releasesOwed.isEmpty { self.holds.releasesOwed.removeAll { now.instant >= $0.until } }
        self.found.removeAll(keepingCapacity: true)
        self.holds.indices(into: &self.found) { $0.isDue(at: now.instant) }
        let due = self.found
        for index in due {
            switch self.holds[index].phase {
            case .writing: continue
            case .held where !self.holds[index].owners.isEmpty: self.letGo(index)
            case .held: self.endHold(index, nil)
            case _ where now.instant >= self.holds[index].deadline: self.failHold(index)
            case .looking: self.chooseOwners(index)
            case .asking(_, isInLine: true):
                self.lookAtOwners(index)
                self.askNext(index)
            case .asking:
                let silent = self.holds[index].owners[self.holds[index].granted]
                self.peers.quiet.look(at: silent, now.instant)
                self.chooseOthers(index, than: silent)
            case .reading: self.passBySilentReaders(index)
            }
        }
        if !self.peers.quiet.isEmpty { self.failHoldsCutOff() }
    }

    /// Too few owners hold the object, and the client waits no longer.
    mutating func failHold(_ index: Int, got: Int? = nil) {
        self.counters.unavailable += 1
        let needed = UInt8(
            clamping: max(self.holds[index].owners.count, self.options.quorum.majority, self.holds[index].needs.all))
        let got = UInt8(clamping: min(got ?? self.holds[index].granted, Int(needed) - 1))
        self.endHold(index, .failed(.unavailable(needed: needed, got: got)))
    }

    /// `node` can no longer be reached: whoever still waits for it asks others, and what is held for it ends soon.
    mutating func failHolds(at node: NodeID) {
        self.holds.claims.shorten(node, to: self.now.instant.advanced(by: self.options.claimFarewell))
        self.found.removeAll(keepingCapacity: true)
        self.holds.indices(into: &self.found) { operation in
            switch operation.phase {
            case .asking, .reading: operation.readers.contains(node)
            case .looking, .held, .writing: false
            }
        }
        let concerned = self.found
        for index in concerned {
            if self.holds[index].owners.contains(node) {
                self.chooseOthers(index, than: node)
            } else if let place = self.holds[index].readers.firstIndex(of: node) {
                self.loseReader(index, place)
            }
        }
    }

    private mutating func loseReader(_ index: Int, _ place: Int) {
        guard case .reading = self.holds[index].phase else {
            self.holds[index].readers.remove(at: place)
            return
        }
        guard self.holds[index].answers[place] == nil else { return }
        self.holds[index].answers[place] = .overloaded
        self.compareHeld(index)
    }
}
