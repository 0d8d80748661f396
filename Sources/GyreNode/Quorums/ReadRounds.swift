import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Gets of cached keys that one peer confirms together (docs/ARCHITECTURE.md#the-path-of-a-request).
struct ReadRound {
    struct Entry {
        let target: ReplyTarget
        let name: ObjectName
        /// The local record, which is empty if the key is absent.
        let record: ByteBuffer
        let digest: UInt64
        /// The request, which continues as an ordinary get if the round cannot serve it. Nil in a snapshot.
        var request: ClientRequest?
        var deadline = Instant.start
    }

    /// The maximum total size of the keys of a round.
    static let keyBytesMax = 1 << 20
    /// The maximum total size of the records of a snapshot. Other reads count them toward the memory limit.
    static let snapshotBytesMax = 4 << 20
    /// The least time that the partner has to confirm a snapshot, which is much dearer to repeat than a single get.
    static let snapshotWaitLeast = TimeSpan.milliseconds(50)
    /// The partner's answer for a record that it cannot read at once.
    static let unknownDigest = UInt64.max

    let partner: NodeID
    /// The ring generation in which the partner was chosen.
    let generation: UInt64
    let started: Instant
    /// Whether the gets must take effect at one moment, as those of a pipeline do.
    let isSnapshot: Bool
    var entries: [Entry] = []
    var keyBytes = 0
    var deadline = Instant.distantFuture

    var isFull: Bool { self.entries.count >= PeerMessage.digestsMax || self.keyBytes >= Self.keyBytesMax }
}

/// Reads cached keys with one request to each peer, and without an operation for each key.
///
/// The plain gets of a turn join the round of one other owner. A round never waits for a disk or a lock, and repairs
/// nothing. A get whose two records differ therefore continues as an ordinary get.
///
/// For a *snapshot*, this node looks at its records again when the answer arrives. The partner looks at all keys in one
/// step. If the three looks agree, a majority held the record during that step, so it was the key's current one. The
/// other gets of a snapshot are refused with `conflict`, and the caller reads their keys in another way.
extension Node {
    /// Whether the node needs the input `turnEnded`.
    public var hasOpenRounds: Bool { !self.openRounds.isEmpty }

    // MARK: - Beginning

    /// Answers an admitted get, or adds it to a round. Returns false if it needs an operation of its own.
    mutating func joinRound(_ request: ClientRequest, _ get: borrowing GetRequest, _ route: Route) -> Bool {
        let readers = route.needed.most
        guard get.journal == nil, !get.headOnly, !get.isRaw, readers <= 2, self.traces.incoming == nil,
            self.mayReadInRounds, route.isStrict || !self.mayAnyBeCatchingUp
        else { return false }
        let owners = self.ring.owners(of: self.ring.partition(of: get.name.token))
        guard owners.contains(self.me), var entry = self.look(at: get.name, for: route.target) else { return false }
        guard readers == 2 else { return self.answerIfCurrent(entry) }
        guard let index = self.openRound(among: owners) else { return false }
        entry.request = request
        entry.deadline = route.deadline
        self.openRounds[index].keyBytes += entry.name.key.readableBytes
        self.openRounds[index].entries.append(entry)
        if self.openRounds[index].isFull { self.send(self.openRounds.remove(at: index)) }
        return true
    }

    /// Begins a snapshot of strict keys, or refuses all its gets.
    mutating func beginSnapshot(_ gets: [RoundGet]) {
        guard let round = self.snapshot(of: gets) else {
            for get in gets { self.answer(.client(get.address), .failed(.conflict)) }
            return
        }
        guard round.partner == self.me else { return self.send(round) }
        for entry in round.entries where !self.answerIfCurrent(entry) { self.giveUp(entry) }
    }

    /// Sends the rounds that the gets of this turn have joined.
    mutating func sendOpenRounds() {
        while let round = self.openRounds.popLast() { self.send(round) }
    }

    var mayReadInRounds: Bool {
        mutating get {
            self.hasAdoptedCurrent && !self.isStalled && !self.hasOtherRing
                && !self.isLearningTime(at: self.now.instant)
        }
    }

    /// Returns the index of an open round with one of these owners, or nil if none of them responds promptly.
    private mutating func openRound(among owners: ArraySlice<NodeID>) -> Int? {
        for index in self.openRounds.indices where owners.contains(self.openRounds[index].partner) { return index }
        guard let partner = self.promptPeer(among: owners) else { return nil }
        var round = self.round(with: partner, isSnapshot: false)
        round.entries.reserveCapacity(8)
        self.openRounds.append(round)
        return self.openRounds.count - 1
    }

    private func round(with partner: NodeID, isSnapshot: Bool) -> ReadRound {
        ReadRound(
            partner: partner, generation: self.ringChange.generation, started: self.now.instant, isSnapshot: isSnapshot)
    }

    /// The first of the other owners that responds promptly.
    func promptPeer(among owners: ArraySlice<NodeID>) -> NodeID? {
        owners.first { $0 != self.me && self.respondsPromptly($0) }
    }

    func respondsPromptly(_ node: NodeID) -> Bool {
        self.isReachable(node) && !self.isAvoided(node) && !self.peers.quiet.contains(node)
    }

    /// Returns the round for these gets, or nil unless it can serve all of them.
    private mutating func snapshot(of gets: [RoundGet]) -> ReadRound? {
        guard let first = gets.first?.name, gets.count <= PeerMessage.digestsMax, self.mayReadInRounds,
            !self.isNoMember, self.inFlight < self.options.inFlightMax, self.usesBallots(in: first.bucket),
            let readers = self.neededToRead(in: first.bucket, .standard, primaries: .standard)?.all,
            readers >= self.quorum.majority, readers <= 2,
            let partner = readers == 1
                ? self.me : self.promptPeer(among: self.ring.owners(of: self.ring.partition(of: first.token)))
        else { return nil }
        var round = self.round(with: partner, isSnapshot: true)
        round.entries.reserveCapacity(gets.count)
        var recordBytes = 0
        for get in gets {
            let owners = self.ring.owners(of: self.ring.partition(of: get.name.token))
            round.keyBytes += get.name.key.readableBytes
            guard get.name.bucket == first.bucket, round.keyBytes <= ReadRound.keyBytesMax, owners.contains(self.me),
                owners.contains(partner), let entry = self.look(at: get.name, for: .client(get.address))
            else { return nil }
            recordBytes += entry.record.readableBytes
            guard recordBytes <= ReadRound.snapshotBytesMax else { return nil }
            round.entries.append(entry)
        }
        return round
    }

    private mutating func send(_ round: consuming ReadRound) {
        let partner = round.partner
        guard round.generation == self.ringChange.generation, self.isReachable(partner) else {
            for entry in round.entries { self.giveUp(entry) }
            return
        }
        let least = round.isSnapshot ? ReadRound.snapshotWaitLeast : self.options.hedgeDelayLeast
        round.deadline = round.started.advanced(by: max(self.peers.latencies.bound(partner) ?? .zero, least))
        let names = round.entries.map(\.name)
        let tag = self.readRounds.insert(round)
        self.time(.read, tag, of: names[0], at: partner)
        self.send(partner, .fetchDigests(tag: tag, names: names))
    }

    // MARK: - Looking at the cache

    /// Returns the local record, or nil if it is not available at once.
    mutating func look(at name: ObjectName, for target: ReplyTarget) -> ReadRound.Entry? {
        guard self.mayReadAtOnce(name) else { return nil }
        switch self.readCache(name, .record) {
        case .record(let record, let digest)? where !Siblings.isJournal(record):
            return ReadRound.Entry(target: target, name: name, record: record, digest: digest.rawValue)
        case .absent?: return ReadRound.Entry(target: target, name: name, record: ByteBuffer(), digest: 0)
        default: return nil
        }
    }

    /// Whether an ordinary read of the local record would neither wait nor be refused.
    private mutating func mayReadAtOnce(_ name: ObjectName) -> Bool {
        !self.isRebuilding(name.token) && !self.mayDeferReads(of: name)
    }

    /// The digest of a local record, which is 0 for an absent key.
    private mutating func digestAtOnce(of name: ObjectName) -> UInt64 {
        guard self.mayReadAtOnce(name) else { return ReadRound.unknownDigest }
        switch self.readCache(name, .digest) {
        case .digest(let digest)?: return digest.rawValue
        case .absent?: return 0
        default: return ReadRound.unknownDigest
        }
    }

    /// Answers a round as its partner.
    mutating func onFetchDigests(from node: NodeID, _ tag: UInt64, _ names: [ObjectName]) {
        var digests: [UInt64] = []
        digests.reserveCapacity(names.count)
        for name in names where !self.isStalled {
            let digest = self.isForeign(name.token) ? ReadRound.unknownDigest : self.digestAtOnce(of: name)
            if digest != ReadRound.unknownDigest { self.counters.replicaReads += 1 }
            digests.append(digest)
        }
        self.send(node, .digests(tag: tag, digests))
    }

    // MARK: - Ending

    /// Ends a round with the partner's answer.
    mutating func onDigests(from node: NodeID, _ tag: UInt64, _ digests: [UInt64]) {
        self.stopTimer(.read, tag, at: node)
        guard let index = self.readRounds.index(of: tag), self.readRounds[index].partner == node else { return }
        let round = self.readRounds.remove(index)
        let latency = self.now.instant.since(round.started)
        self.peers.latencies.record(node, latency)
        self.exchanges.noteClientRead(latency: latency)
        // The subscript of an array would copy each entry.
        round.entries.withUnsafeBufferPointer { entries in
            for place in entries.indices {
                let digest = entries[place].digest
                let isConfirmed =
                    place < digests.count && digests[place] == digest && digest != ReadRound.unknownDigest
                    && (!round.isSnapshot || self.digestAtOnce(of: entries[place].name) == digest)
                if !isConfirmed || !self.answerIfCurrent(entries[place]) { self.giveUp(entries[place]) }
            }
        }
        self.noteSlow(round)
    }

    /// Returns the response to a confirmed get, or nil if its value has expired. A write in progress might still extend
    /// the TTL.
    mutating func responseIfCurrent(_ record: ByteBuffer, in bucket: @autoclosure () -> ByteBuffer) -> ClientResponse? {
        let options = ReadOptions(headOnly: false)
        if Siblings.mayHaveExpired(record, by: self.now.wall), options.reportsExpiry(in: record, at: self.now.wall) {
            return nil
        }
        self.counters.readsAnswered += 1
        return self.found(record, in: bucket(), options, self.now.wall)
    }

    private mutating func answerIfCurrent(_ entry: borrowing ReadRound.Entry) -> Bool {
        guard let response = self.responseIfCurrent(entry.record, in: entry.name.bucket) else { return false }
        self.answer(entry.target, response)
        return true
    }

    private mutating func giveUp(_ entry: ReadRound.Entry) {
        guard let request = entry.request else { return self.answer(entry.target, .failed(.conflict)) }
        let timeout = entry.deadline.since(self.now.instant)
        self.coordinate(request, entry.name, entry.target, timeout: timeout, mayJoinRound: false)
    }

    /// Ends the rounds whose partners are late. Later reads avoid such a partner until it is heard again.
    mutating func expireRounds() {
        let now = self.now.instant
        for round in self.takeRounds(where: { now >= $0.deadline }) {
            self.peers.quiet.look(at: round.partner, now)
            if !round.isSnapshot { self.counters.hedges += UInt64(round.entries.count) }
            for entry in round.entries { self.giveUp(entry) }
        }
    }

    /// Ends the rounds with a partner that has become unreachable.
    mutating func failRounds(with node: NodeID) {
        for round in self.takeRounds(where: { $0.partner == node }) {
            for entry in round.entries { self.giveUp(entry) }
        }
    }

    private mutating func takeRounds(where matches: (inout ReadRound) -> Bool) -> [ReadRound] {
        var indices: [Int] = []
        self.readRounds.indices(into: &indices, where: matches)
        return indices.map { self.readRounds.remove($0) }
    }
}
