import GyreBase
import GyreMembership
import GyreMessages
import GyreRing

/// A member publishes its `--writes`, so that the others know while it is down how many copies its writes may have.
extension MemberRecord {
    private static let writesLabel = "writes"
    /// Used instead of `writesLabel` if the option was not given.
    private static let defaultWritesLabel = "writes-default"

    /// The smallest W of any bucket, as far as the member knows. It is present only if that is below its setting. The
    /// others may change a bucket while the member is down, but its writes keep the copies that they had.
    fileprivate static let bucketWritesLabel = "writes-bucket"

    fileprivate var bucketWrites: Int? {
        self.labels.first { $0.name == Self.bucketWritesLabel }.flatMap { Int($0.value) }
    }

    /// Returns this record with the W of `settings`.
    func publishingWrites(of settings: Quorum) -> MemberRecord {
        let name = settings.given.contains(.writes) ? Self.writesLabel : Self.defaultWritesLabel
        var record = self
        record.labels.removeAll { $0.name == Self.writesLabel || $0.name == Self.defaultWritesLabel }
        record.labels.append(MemberLabel(name: name, value: "\(settings.writes)"))
        record.labels.sort()
        return record
    }

    /// The member's W with this N, or 1 if it has not published its setting. Once the ring specifies N, the default W
    /// is a majority.
    fileprivate func writes(replicas: Int, isSpecifiedByRing: Bool) -> Int {
        let label = self.labels.first { $0.name == Self.writesLabel || $0.name == Self.defaultWritesLabel }
        guard let label, let setting = Int(label.value), setting > 0 else { return 1 }
        let isMajority = isSpecifiedByRing && label.name == Self.defaultWritesLabel
        return RingOptions.quorumSize(setting: isMajority ? nil : setting, replicas: replicas)
    }
}

/// The checks that keep a removal from losing acknowledged writes (docs/internals/ring.md#removals).
extension Node {
    /// The part of its timeout that a deferred removal keeps for its refusal.
    private static let refusalTime = TimeSpan.milliseconds(300)

    /// The smallest W of any bucket and member, including members that are down. Every acknowledged write is on at
    /// least this many nodes, unless its request asked for fewer.
    var smallestWrites: Int {
        let replicas = min(self.quorums.read.replicas, self.quorums.other.replicas)
        let members = self.membership.members.filter { $0.state != .removed }
        let isSpecified = self.ringChange.quorums != nil
        return members.reduce(self.smallestLocalWrites) {
            min($0, $1.writes(replicas: replicas, isSpecifiedByRing: isSpecified), max(1, $1.bucketWrites ?? .max))
        }
    }

    /// Publishes the smallest W of any bucket, if it has changed. Called on every tick.
    mutating func publishBucketWrites() {
        let basis = self.buckets.table.hash &+ self.ringChange.generation
        guard basis != self.ringChange.writesBasis else { return }
        self.ringChange.writesBasis = basis
        let smallest = self.smallestLocalWrites
        let value = smallest < min(self.quorums.read.writes, self.quorums.other.writes) ? smallest : nil
        guard value != self.membership.me.bucketWrites else { return }
        self.withMembership { membership, _, out in
            membership.setLabel(MemberRecord.bucketWritesLabel, to: value.map(String.init), into: &out)
        }
        self.announceLocalRecord()
    }

    /// The smallest W of any bucket, for the writes that this node coordinates.
    var smallestLocalWrites: Int {
        var smallest = Quorum.replicasMax
        for quorum in [self.quorums.read, self.quorums.other] {
            smallest = min(smallest, quorum.writes)
            for record in self.buckets.table.records {
                let sizes = quorum.sizes(record.properties.writes, .standard, standard: quorum.writes)
                smallest = min(smallest, sizes?.all ?? quorum.writes)
            }
        }
        return smallest
    }

    /// The refusal of `command`, which gives up the data of `gone`; nil if it needs no `--force`.
    ///
    /// The client checks this too, but only the node sees concurrent removals in order.
    func refusal(of command: String, removing gone: [NodeID]) -> String? {
        guard self.isFormed else { return nil }
        for node in gone {
            guard let record = self.membership.record(of: node), record.isTakingOver, let old = record.replaces,
                self.isReachable(old), !self.ringChange.isBanned(old)
            else { continue }
            return
                "nothing was changed, because \(record.name) was taking over from \(self.nameOf(old)), which is running "
                + "and would be removed too. Start \(record.name) again, so that it gives the position back. To remove both, "
                + "run: \(command) --force"
        }
        let holders = ReplicaHolders(
            base: self.ringChange.baseRing, next: self.ringChange.nextRing, state: self.ringChange.state,
            members: self.membership.members)
        let risk = RemovalRisk(of: gone, holders, writes: self.smallestWrites, isReachable: { self.isReachable($0) })
        return risk.refusal(of: command)
    }

    /// Retries the removal of a suspect at the next tick, and returns whether it will. The operator may have seen the
    /// node as down in the report of a member that declared it dead a moment earlier.
    mutating func deferIfSuspect(_ request: RingRequest, _ target: ReplyTarget, timeout: TimeSpan) -> Bool {
        guard case .remove(let node, isForced: false) = request, let record = self.membership.record(of: node),
            record.liveness == .suspect, record.state != .removed, !self.isNoMember, timeout > Self.refusalTime,
            self.early.count < EarlyRequest.countMax
        else { return false }
        let deadline = self.now.instant.advanced(by: min(timeout, self.options.timeoutMost))
        self.early.append(EarlyRequest(target: target, request: .admin(.ring(request)), trace: nil, deadline: deadline))
        return true
    }
}
