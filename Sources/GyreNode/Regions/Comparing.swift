import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The comparison of one node's partitions with another region.
struct RegionComparison {
    /// Each question costs a round trip.
    static let activeMax = 32

    /// The last ground, and since when it holds.
    var (ground, groundAt) = (UInt64(0), Instant.start)
    /// While a comparison is due: the time of the oldest change that only it may find, in milliseconds.
    var since: UInt64?
    /// The pass under way.
    var pass: (ground: UInt64, began: WallTime, ticket: Ticket)?
    /// Its partitions that are not begun, the next one last.
    var rest: [Int] = []
    var (active, retryAt) = (0, Instant.start)
    /// How many listings may still begin in this tick: clients' reads wait behind them.
    var listingsLeft = 0
    /// The rounds that nobody asks for.
    var (roundAt, roundPartition) = (Instant.start, 0)
}

/// Finding what no log has. A node only sends what differs, as it sends the names of its log; the other region does the same.
extension Node {
    /// Changes whenever another region may lack a write that no log will send.
    var ground: UInt64 {
        // A third region that is removed, or has lost a node, may have sent a write here and not there.
        let lost = self.regions.table.records.reduce(0) { $0 + $1.banned.count + ($1.isRemoved ? 1 : 0) }
        let gone = UInt64(self.ringChange.banned.count + lost)
        return StableHash.xxh3(self.ring.hash, self.regions.losses, seed: gone << 32 &+ self.ringChange.state.version)
    }

    /// Lets all members compare.
    mutating func noteLoss() {
        guard self.isLinked else { return }
        self.regions.losses = max(self.regions.losses &+ 1, self.now.wall.milliseconds)
    }

    mutating func continueComparison(with far: FarRegion) {
        let (state, now) = (self.regions, self.now.instant)
        far.comparison.listingsLeft = 3
        if state.log.isOn, far.note.epoch != state.log.extent.epoch { self.skipLog(for: far) }
        if state.comparesAfterHints, self.handoff.targets.isEmpty {
            state.comparesAfterHints = false
            self.noteLoss()
        }
        let ground = self.ground
        if ground != far.comparison.ground {
            (far.comparison.ground, far.comparison.groundAt) = (ground, now)
            if !self.handoff.targets.isEmpty { state.comparesAfterHints = true }
        }
        if let pass = far.comparison.pass, far.comparison.rest.isEmpty, far.comparison.active == 0,
            pass.ticket.open == 0
        {
            (far.note.compared, far.comparison.pass) = (pass.ground, nil)
            far.comparison.since = pass.ground == ground ? nil : pass.began.milliseconds
        }
        let isDue = far.note.compared != ground
        if isDue, far.comparison.since == nil { far.comparison.since = far.note.oldest ?? self.now.wall.milliseconds }
        // What the log has goes first, or it would travel twice.
        guard !far.connections.isEmpty, far.ring != nil, state.log.isOn, !self.draining, !self.healing.mustRebuild,
            far.outbox.hasRoom, far.outbox.readUpTo == nil, !self.mustYield
        else { return }
        if far.comparison.pass != nil { return self.continuePass(with: far) }
        guard isDue else { return self.continueRound(with: far) }
        // One cause is noticed by several members.
        guard now.since(far.comparison.groundAt) > .milliseconds(1_200) else { return }
        far.comparison.pass = (ground, self.now.wall, Ticket())
        // The first owner comes first, and the others find little left to send.
        let ranks = (0..<self.options.partitionCount).compactMap { partition in
            self.rank(in: partition).map { ($0, partition) }
        }
        far.comparison.rest = ranks.sorted(by: >).map(\.1)
    }

    private func rank(in partition: Int) -> Int? {
        self.ring.members.isEmpty ? nil : self.ring.owners(of: PartitionID(index: partition)).slot(of: self.me)
    }

    private mutating func continuePass(with far: FarRegion) {
        while far.comparison.active < RegionComparison.activeMax, self.now.instant >= far.comparison.retryAt,
            let partition = far.comparison.rest.popLast()
        {
            if !self.compare(partition, with: far, isDue: true) { self.repeatLater(partition, with: far) }
        }
    }

    private func repeatLater(_ partition: Int, with far: FarRegion) {
        far.comparison.rest.insert(partition, at: 0)
        far.comparison.retryAt = self.now.instant.advanced(by: .milliseconds(20))
    }

    private mutating func continueRound(with far: FarRegion) {
        guard self.options.exchange.hasRounds, self.now.instant >= far.comparison.roundAt, far.comparison.active < 4
        else { return }
        let partition = far.comparison.roundPartition
        far.comparison.roundPartition = (partition + 1) % self.options.partitionCount
        far.comparison.roundAt = self.now.instant.advanced(
            by: self.options.exchange.interval / Int64(self.options.partitionCount))
        if self.rank(in: partition) == 0 { _ = self.compare(partition, with: far, isDue: false) }
    }

    /// Owners of the same rank compare, so that what W disks have here is looked for on as many there. False where it cannot begin.
    private mutating func compare(_ partition: Int, with far: FarRegion, isDue: Bool) -> Bool {
        guard let rank = self.rank(in: partition), self.trees.forest.root(of: partition) != 0 else { return true }
        guard let peer = far.route(self.trees.forest.shape.tokens(of: partition).lowerBound, rank: rank)?.hello?.node,
            self.beginExchange(partition, with: peer, for: .region(far.record.name, isDue: isDue))
        else { return false }
        far.comparison.active += 1
        return true
    }

    mutating func sendDiffering(_ names: [ObjectName], to region: UInt64) {
        guard let far = self.regions[region] else { return }
        let ticket = far.comparison.pass?.ticket ?? Ticket()
        // Without the import of NIOCore this compiles too, as the generic `append` that copies the whole buffer.
        for name in names { far.outbox.ready.append(Shipment(name, to: far, ticket)) }
        self.regions.hasWork = true
    }

    /// Whether an exchange with that region may list a page now.
    func takesListing(for region: UInt64) -> Bool {
        guard let far = self.regions[region] else { return true }
        far.comparison.listingsLeft -= 1
        return far.outbox.hasRoom && far.comparison.listingsLeft >= 0
    }

    func onCompared(_ partition: Int, with region: UInt64, mustRepeat: Bool) {
        guard let far = self.regions[region] else { return }
        far.comparison.active -= 1
        if mustRepeat { self.repeatLater(partition, with: far) }
    }

    /// Another region may only look, and only at what this node speaks for.
    mutating func onFarQuestion(
        _ question: ExchangeQuestion, of partition: Int, from node: NodeID, _ tag: UInt64, _ step: UInt32
    ) {
        switch question {
        case .root, .leaves, .keys:
            guard partition < self.options.partitionCount, self.rank(in: partition) != nil,
                !self.isRebuilding(self.trees.forest.shape.tokens(of: partition).lowerBound)
            else { return self.say(node, .exchanged(tag: tag, step: step, .overloaded)) }
            self.answer(question, of: partition, .node(node, tag: tag, step: step))
        case .records, .objects, .merge, .suspect: self.counters.malformedMessages += 1
        }
    }
}
