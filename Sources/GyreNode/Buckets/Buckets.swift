import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Handles client requests for bucket properties, and spreads changes to all nodes
/// (docs/internals/strict-keys.md#bucket-properties).
extension Node {
    /// The bucket properties that are in force on this node.
    public var bucketTable: BucketTable { self.buckets.table }

    /// Answers with all buckets that have properties. Bucket requests are never forwarded, because every node has the
    /// whole table.
    mutating func answerBuckets(_ target: ReplyTarget) {
        self.answer(target, .buckets(self.report(self.buckets.table.records)))
    }

    /// Answers with the properties of one bucket.
    mutating func answerBucket(_ name: BucketName, _ target: ReplyTarget) {
        self.answer(target, .buckets(self.report([self.record(of: name)])))
    }

    /// Changes the properties of a bucket, or refuses the request with a reason.
    mutating func changeBucket(_ name: BucketName, _ changes: [BucketChange], _ target: ReplyTarget) {
        if let failure = self.refusal(of: changes, to: name) {
            if failure == .overloaded { self.counters.overloaded += 1 }
            return self.answer(target, .failed(failure))
        }
        self.set(changes, of: name, target)
    }

    /// Builds the report for a client. It gives one version number per bucket and omits the versions of individual
    /// properties, so backups do not contain those either.
    private mutating func report(_ records: [BucketRecord]) -> BucketReport {
        let strictness = records.map { self.strictness(of: $0.name) }
        let quorum = self.quorum
        return BucketReport(
            replicas: UInt8(quorum.replicas), reads: UInt8(quorum.reads), writes: UInt8(quorum.writes),
            buckets: records.map(\.withoutPropertyVersions), strictness: strictness)
    }

    /// The record in force, or an empty one if no property was ever set.
    func record(of name: BucketName) -> BucketRecord {
        self.buckets.table[name]
            ?? BucketRecord(
                name: name, properties: BucketProperties(), version: BucketVersion(counter: 0, node: self.me))
    }

    // MARK: - A change

    /// Returns the reason to refuse the changes, or nil if they are valid.
    func refusal(of changes: [BucketChange], to name: BucketName) -> Failure? {
        // A node that is stopping or leaving might not be able to spread the change.
        if self.draining || self.ring.members.isEmpty || self.isBanned || self.isOut { return .notMember }
        if self.buckets.keepsInFlight >= GossipedTable<BucketTable>.keepsInFlightMax { return .overloaded }
        guard (1...BucketChange.countMax).contains(changes.count) else {
            return .badRequest("a request must set 1 to \(BucketChange.countMax) properties, not \(changes.count)")
        }
        for change in changes {
            if let reason = self.objection(to: change) { return .badRequest(reason) }
            if change == .sloppy(true), BucketName.isRedisDatabase(name.bytes),
                let reason = self.objectionToAvailableMode
            {
                return .badRequest(reason)
            }
        }
        return self.exceededLimit(by: changes, to: name).map { .badRequest($0) }
    }

    private func exceededLimit(by changes: [BucketChange], to name: BucketName) -> String? {
        let staged = self.buckets.staged
        let before = staged.properties(of: name.bytes)
        var properties = before ?? BucketProperties()
        for change in changes { properties.apply(change) }
        guard !properties.isEmpty else { return nil }
        if before == nil, staged.customCount >= BucketTable.recordsMax {
            return "the limit of \(BucketTable.recordsMax) buckets with custom properties has been reached; "
                + "reset the properties of another bucket first"
        }
        if properties.siblings == .lastWriteWins, before?.siblings != .lastWriteWins,
            !self.strictness.hasRoom(for: name)
        {
            return "the limit of \(StrictnessState.bucketsMax) buckets that are or were strict has been reached; "
                + "use conflicts=lww on one of those buckets instead"
        }
        return staged[name] == nil ? self.objectionToNewName(in: staged.contents, of: "buckets with properties") : nil
    }

    private func objection(to change: BucketChange) -> String? {
        let replicas = self.quorum.replicas
        func objection(_ property: String, _ size: QuorumSize) -> String? {
            guard case .count(let count) = size, !(1...replicas).contains(Int(count)) else { return nil }
            return
                "\(property)=\(count) is invalid: use a number from 1 to \(replicas) (the number of replicas), "
                + "or 'one', 'quorum' or 'all'"
        }
        switch change {
        case .replicas(let count):
            if Int(count) == replicas { return nil }
            return
                "n=\(count) is invalid: all buckets use the cluster's number of replicas, n=\(replicas); "
                + "to change it for the whole cluster, use 'gyre replicas'"
        case .reads(let size): return objection("r", size)
        case .writes(let size): return objection("w", size)
        case .primaryReads(let size): return objection("pr", size)
        case .primaryWrites(let size): return objection("pw", size)
        case .timeToLive(let milliseconds): return milliseconds == 0 ? "ttl must be greater than zero" : nil
        case .siblings, .sloppy, .home: return nil
        }
    }

    private mutating func set(_ changes: [BucketChange], of name: BucketName, _ target: ReplyTarget) {
        let known = self.buckets.staged[name] ?? self.record(of: name)
        var properties = known.properties
        for change in changes {
            properties.apply(change)
            guard case .home(let home?) = change else { continue }
            do { properties.home = try self.home(home, of: name, after: known.properties.home) } catch {
                return self.answer(target, .failed(error))
            }
        }
        if self.assignsHomes, properties.home == nil, !changes.contains(.home(nil)),
            !self.isConfiguredStrict(name, with: known.properties), self.isConfiguredStrict(name, with: properties)
        {
            properties.home = BucketHome(self.regions.name)
        }
        if properties == known.properties {
            if self.buckets.keepsInFlight == 0 || self.buckets.staged[name] == nil {
                return self.answer(target, .buckets(self.report([known])))
            }
            // The record may still be on its way to the disk, and must not be reported before it is durable.
            return self.keepChange(known, target)
        }
        let (counter, overflow) = known.version.counter.addingReportingOverflow(1)
        guard !overflow else {
            return self.answer(
                target, .failed(.badRequest("cannot change the bucket: its version counter is at the maximum")))
        }
        let record = known.changed(to: properties, version: BucketVersion(counter: counter, node: self.me))
        self.keepChange(record, target)
    }

    private mutating func keepChange(_ record: BucketRecord, _ target: ReplyTarget) {
        let change = self.buckets.stage(record)
        self.keepBuckets(.change(target, change))
    }

    private mutating func keepBuckets(_ work: BucketWork) {
        let tag = self.diskTag(.buckets(work))
        self.store(.keep(tag, document: .buckets, self.buckets.staged.document))
    }

    /// Handles the completed write of the bucket table. A client's change takes effect, is sent to all reachable peers,
    /// and is then acknowledged.
    mutating func onBucketsKept(_ work: BucketWork) {
        self.buckets.keepsInFlight -= 1
        guard case .change(let target, let change) = work else { return }
        self.buckets.table.merge(change)
        for node in self.peers.reachable where node != self.me {
            self.send(node, .buckets(BucketMessage(change, wantsRest: false)))
        }
        self.reviewStrictBuckets()
        self.answer(target, .buckets(self.report(change.records)))
    }

    /// Handles a peer's gossip about buckets.
    mutating func onBuckets(from node: NodeID, _ message: BucketMessage) {
        let (hasNews, answer) = self.buckets.take(message, from: node, isOwner: self.isBaseOwner(node))
        if hasNews {
            self.keepBuckets(.learned)
            self.reviewStrictBuckets()
        }
        if let answer { self.say(node, .buckets(answer)) }
    }

    /// Sends the table's hash to a peer, in case either node has missed a change.
    mutating func greetWithBuckets(_ node: NodeID) {
        if let greeting = self.buckets.greeting { self.say(node, .buckets(greeting)) }
    }

    /// Periodically sends the table's hash to a random peer.
    mutating func gossipBuckets(random: inout SeededRandom) {
        guard self.buckets.mustGossip(at: self.now.instant, every: self.options.spreadInterval),
            let peer = self.randomPeer(&random)
        else { return }
        self.greetWithBuckets(peer)
    }
}
