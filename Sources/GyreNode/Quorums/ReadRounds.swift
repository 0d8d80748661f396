import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Strict gets that one peer confirms together (docs/internals/transactions.md#pipelines).
struct ReadRound {
    struct Entry {
        let get: RoundGet
        /// The local record, which is empty if the key is absent.
        let record: ByteBuffer
        let digest: UInt64
    }

    /// The maximum total size of the keys of a round.
    static let keyBytesMax = 1 << 20
    /// The least time that the partner has for its answer. Giving up is much dearer than hedging a single get.
    static let waitLeast = TimeSpan.milliseconds(50)

    let partner: NodeID
    let entries: [Entry]
    /// The ring generation in which the partner was chosen.
    let generation: UInt64
    let started: Instant
    let deadline: Instant
}

/// Reads cached strict keys as of one moment, with one request to one peer.
///
/// This node looks at its records before it asks, and again when the answer arrives. The partner looks at all keys in
/// one step. If the three looks agree, a majority held the record during that step, so it was the key's current one.
///
/// A round never waits for a disk or a lock, and repairs nothing. It refuses a get with `conflict` instead, and the
/// caller then reads the key in another way.
extension Node {
    /// Begins a round, or refuses all its gets.
    mutating func beginRound(_ gets: [RoundGet]) {
        guard let readers = self.readerCount(of: gets) else { return self.refuse(gets) }
        let partner = readers == 1 ? self.me : self.partner(for: gets[0].name)
        guard let partner, gets.allSatisfy({ self.isOwned($0.name, with: partner) }), let entries = self.look(at: gets)
        else { return self.refuse(gets) }
        guard partner != self.me else {
            for entry in entries { self.answer(entry) }
            return
        }
        let wait = max(self.peers.latencies.bound(partner) ?? .zero, ReadRound.waitLeast)
        let index = self.readRounds.place(
            ReadRound(
                partner: partner, entries: entries, generation: self.ringChange.generation, started: self.now.instant,
                deadline: self.now.instant.advanced(by: wait)))
        let tag = self.readRounds.tag(index)
        self.time(.read, tag, of: gets[0].name, at: partner)
        self.send(partner, .fetchDigests(tag: tag, names: gets.map(\.name)))
    }

    /// Returns how many owners the gets need, or nil if a round cannot serve them.
    private mutating func readerCount(of gets: [RoundGet]) -> Int? {
        guard let bucket = gets.first?.name.bucket, gets.count <= PeerMessage.digestsMax, self.hasAdoptedCurrent,
            !self.isNoMember, !self.isStalled, self.otherRing == nil, !self.isLearningTime(at: self.now.instant),
            self.inFlight < self.options.inFlightMax, self.usesBallots(in: bucket),
            let readers = self.neededToRead(in: bucket, .standard, primaries: .standard)?.all,
            readers >= self.quorum.majority, readers <= 2,
            gets.allSatisfy({ $0.name.bucket == bucket }),
            gets.reduce(0, { $0 + $1.name.key.readableBytes }) <= ReadRound.keyBytesMax
        else { return nil }
        return readers
    }

    /// The first of the other owners of the key that responds promptly.
    private func partner(for name: ObjectName) -> NodeID? {
        self.ring.owners(of: self.ring.partition(of: name.token)).first {
            $0 != self.me && self.isReachable($0) && !self.isAvoided($0) && !self.peers.quiet.contains($0)
        }
    }

    private func isOwned(_ name: ObjectName, with partner: NodeID) -> Bool {
        let owners = self.ring.owners(of: self.ring.partition(of: name.token))
        return owners.contains(self.me) && owners.contains(partner)
    }

    /// Returns the local records, or nil unless all of them are available at once.
    private mutating func look(at gets: [RoundGet]) -> [ReadRound.Entry]? {
        var entries: [ReadRound.Entry] = []
        entries.reserveCapacity(gets.count)
        for get in gets {
            switch self.readAtOnce(get.name, .record) {
            case .record(let record, let digest)? where !Siblings.isJournal(record):
                entries.append(ReadRound.Entry(get: get, record: record, digest: digest.rawValue))
            case .absent?: entries.append(ReadRound.Entry(get: get, record: ByteBuffer(), digest: 0))
            default: return nil
            }
        }
        return entries
    }

    /// Reads a local record from memory. Returns nil if an ordinary read would wait or be refused.
    private mutating func readAtOnce(_ name: ObjectName, _ depth: ReadDepth) -> StorageOutcome? {
        guard !self.isRebuilding(name.token), !self.mayDeferReads(of: name) else { return nil }
        return self.readCache(name, depth)
    }

    /// The digest of a local record, which is 0 for an absent key. Nil if it is not available at once.
    private mutating func digestAtOnce(of name: ObjectName) -> UInt64? {
        switch self.readAtOnce(name, .digest) {
        case .digest(let digest)?: digest.rawValue
        case .absent?: 0
        default: nil
        }
    }

    /// Answers a round as its partner. The answer ends before the first digest that is not available at once.
    mutating func onFetchDigests(from node: NodeID, _ tag: UInt64, _ names: [ObjectName]) {
        var digests: [UInt64] = []
        digests.reserveCapacity(names.count)
        for name in names where !self.isStalled {
            guard !self.isForeign(name.token), let digest = self.digestAtOnce(of: name) else { break }
            digests.append(digest)
        }
        self.counters.replicaReads += UInt64(digests.count)
        self.send(node, .digests(tag: tag, digests))
    }

    /// Ends a round with the partner's answer.
    mutating func onDigests(from node: NodeID, _ tag: UInt64, _ digests: [UInt64]) {
        self.stopTimer(.read, tag, at: node)
        guard let index = self.readRounds.index(of: tag), self.readRounds[index].partner == node else { return }
        let round = self.readRounds.remove(index)
        let latency = self.now.instant.since(round.started)
        self.peers.latencies.record(node, latency)
        self.exchanges.noteClientRead(latency: latency)
        for (place, entry) in round.entries.enumerated() {
            if place < digests.count, digests[place] == entry.digest,
                self.digestAtOnce(of: entry.get.name) == entry.digest
            {
                self.answer(entry)
            } else {
                self.answer(.client(entry.get.address), .failed(.conflict))
            }
        }
    }

    /// Answers a confirmed get, unless its value has expired. A write in progress might still extend the TTL.
    private mutating func answer(_ entry: ReadRound.Entry) {
        let options = ReadOptions(headOnly: false)
        let target = ReplyTarget.client(entry.get.address)
        if let expiry = Siblings.earliestExpiry(of: entry.record), expiry <= self.now.wall,
            options.reportsExpiry(in: entry.record, at: self.now.wall)
        {
            return self.answer(target, .failed(.conflict))
        }
        self.counters.readsAnswered += 1
        self.answer(target, self.found(entry.record, entry.get.name, options, self.now.wall))
    }

    private mutating func refuse(_ gets: [RoundGet]) {
        for get in gets { self.answer(.client(get.address), .failed(.conflict)) }
    }

    /// Ends the rounds whose partners are late. Later rounds avoid such a partner until it is heard again.
    mutating func expireRounds() {
        let now = self.now.instant
        for partner in self.failRounds(where: { now >= $0.deadline }) { self.peers.quiet.look(at: partner, now) }
    }

    /// Refuses the gets of the matching rounds, and returns their partners.
    @discardableResult
    mutating func failRounds(where matches: (inout ReadRound) -> Bool) -> [NodeID] {
        var indices: [Int] = []
        self.readRounds.indices(into: &indices, where: matches)
        return indices.map { index in
            let round = self.readRounds.remove(index)
            self.refuse(round.entries.map(\.get))
            return round.partner
        }
    }
}
