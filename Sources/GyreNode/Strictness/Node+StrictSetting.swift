import GyreBase
import GyreMembership
import GyreMessages
import GyreStorage
import NIOCore

/// The `strict-redis` setting, and the replication of the records that store it
/// (docs/internals/strict-keys.md#strict-buckets).
extension Node {
    /// Whether Redis databases default to `sloppy=off`.
    public var isRedisStrict: Bool { self.strictness.isRedisStrict }

    /// Whether this node may write strictness records. It must be a member of a cluster that has an ID.
    var storesStrictness: Bool {
        mutating get { self.clusterID != nil && !self.isNoMember }
    }

    /// Changes the setting for the whole cluster, and answers when the local disk has it.
    mutating func setStrictRedis(_ isOn: Bool, _ target: ReplyTarget) {
        guard !self.isNoMember else { return self.answer(target, .failed(.notMember)) }
        guard self.storesStrictness else {
            let reason =
                "cannot change strict-redis until the cluster has an ID; start or remove the nodes that are down"
            return self.answer(target, .failed(.badRequest(reason)))
        }
        if !isOn, let reason = self.objectionToAvailableMode {
            return self.answer(target, .failed(.badRequest(reason)))
        }
        guard self.inFlight < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return self.answer(target, .failed(.overloaded))
        }
        if isOn { self.assignHomesForStrictRedis() }
        self.publishStrictness([self.strictness.record(.redisSetting).turned(on: isOn)], replyingTo: target)
        self.reviewStrictBuckets()
    }

    /// Stores the cluster's initial setting. An operator's command wins over this record, because its counter is at
    /// least as large, so a restart with the option never undoes a command.
    mutating func storeStrictOption() {
        let setting = self.strictness.record(.redisSetting)
        guard setting.counter == 0 else { return }
        self.publishStrictness([setting.turned(on: self.strictness.isRedisStrict)])
    }

    /// Logs the value of `strict-redis` if it differs from the command-line option or from its previous value.
    mutating func announceStrictSetting() {
        let isOn = self.strictness.isRedisStrict
        guard isOn != self.strictness.announcedSetting else { return }
        self.strictness.announcedSetting = isOn
        self.event(.strictRedis(isOn: isOn, overridesOption: self.options.isRedisStrict == !isOn))
    }

    /// Stores records that this node has changed, sorted by name, and sends them to its peers.
    mutating func publishStrictness(_ records: [StrictnessRecord], replyingTo target: ReplyTarget = .nobody) {
        guard !records.isEmpty else { return }
        self.strictness.merge(sorted: records)
        self.keepStrictness(replyingTo: target)
        for node in self.peers.connected where node != self.me {
            self.send(node, .strictness(.table(.records(records, wantsRest: false))))
        }
    }

    private mutating func keepStrictness(replyingTo target: ReplyTarget) {
        guard let cluster = self.clusterID else { preconditionFailure("strictness records need a cluster ID") }
        let tag = self.diskTag(.strictness(target))
        self.strictness.keepsInFlight += 1
        self.store(.keep(tag, document: .strictness, self.strictness.document(of: cluster)))
        self.strictness.switchover.wake()
    }

    /// Acknowledges a change once the table is on disk.
    mutating func onStrictnessKept(_ target: ReplyTarget) {
        self.strictness.keepsInFlight -= 1
        self.answer(target, .done)
    }

    /// Handles a member's message about strictness records or the progress of a switch.
    mutating func onStrictness(from node: NodeID, _ message: StrictnessMessage) {
        guard self.clusterID != nil else { return }
        switch message {
        case .progress(let progress):
            if self.membership.record(of: node) != nil { self.strictness.switchover.note(progress, of: node) }
            // A sender that is in a different `Switchover.Round` may have missed a record.
            if progress.round != self.strictness.switchover.round?.id ?? 0 { self.sendStrictnessDigest(to: node) }
        case .table(.digest(let hash)):
            if hash != self.strictness.table.hash { self.sendStrictnessTable(to: node, wantsRest: true) }
        case .table(.recordsWithOrigins): self.counters.malformedMessages += 1
        case .table(.records(let records, let wantsRest)):
            if self.strictness.merge(sorted: records) {
                self.keepStrictness(replyingTo: .nobody)
                self.reviewStrictBuckets()
            }
            if wantsRest, records != self.strictness.table.records {
                self.sendStrictnessTable(to: node, wantsRest: false)
            }
        }
    }

    /// Sends a peer the bucket properties and the strictness records. They are sent before the ring, so a new node has
    /// them before it serves its first request.
    mutating func greetWithStrictness(_ node: NodeID) {
        guard !self.strictness.table.records.isEmpty else { return }
        if !self.buckets.table.records.isEmpty { self.send(node, .buckets(self.buckets.everything(wantsRest: false))) }
        self.sendStrictnessTable(to: node, wantsRest: false)
    }

    /// Periodically sends the hash of the strictness records to the next peer in turn, which makes up for lost
    /// messages.
    mutating func gossipStrictness() {
        guard self.now.instant >= self.strictness.gossipAt else { return }
        self.strictness.gossipAt = self.now.instant.advanced(by: self.options.spreadInterval)
        let me = self.me
        let peers = self.peers.reachable.filter { $0 != me }
        guard !peers.isEmpty else { return }
        self.strictness.gossipTurn = (self.strictness.gossipTurn + 1) % peers.count
        self.sendStrictnessDigest(to: peers[self.strictness.gossipTurn])
    }

    /// Discards the strictness records and the `Switchover` of a cluster that this node no longer belongs to.
    mutating func forgetStrictness() {
        self.endSwitchRound()
        let keepsInFlight = self.strictness.keepsInFlight
        self.strictness = StrictnessState(option: self.options.isRedisStrict)
        self.strictness.keepsInFlight = keepsInFlight
    }

    private mutating func sendStrictnessDigest(to node: NodeID) {
        guard !self.strictness.table.records.isEmpty else { return }
        self.send(node, .strictness(.table(.digest(self.strictness.table.hash))))
    }

    private mutating func sendStrictnessTable(to node: NodeID, wantsRest: Bool) {
        self.send(node, .strictness(.table(.records(self.strictness.table.records, wantsRest: wantsRest))))
    }
}
