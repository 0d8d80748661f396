import GyreBase
import GyreMessages
import GyreRing

/// When transactions last wrote which keys here, by the lowest bits of their tokens. Keys that share these only cost a reader its locks.
struct RecentWrites {
    /// What an earlier life has written is not known.
    private let since: Instant
    private var slots: [(open: Int, at: Instant)] = []

    init(since: Instant) { self.since = since }

    static func slot(of name: ObjectName) -> UInt16 { UInt16(truncatingIfNeeded: name.token.rawValue) }

    /// A record is prepared (1), or is so no longer (-1).
    mutating func note(_ name: ObjectName, open: Int, at now: Instant) {
        if self.slots.isEmpty { self.slots = Array(repeating: (0, self.since), count: 1 << 16) }
        let slot = Int(Self.slot(of: name))
        self.slots[slot] = (self.slots[slot].open + open, now)
    }

    /// For how many microseconds none of them has had a prepared record.
    func age(of slots: [UInt16], at now: Instant) -> UInt64 {
        var latest = self.since
        for slot in slots where !self.slots.isEmpty {
            latest = max(latest, self.slots[Int(slot)].open > 0 ? now : self.slots[Int(slot)].at)
        }
        return UInt64(clamping: now.since(latest).nanoseconds / 1_000)
    }
}

/// The question whether reads without locks may have seen half of a transaction.
struct Probe {
    let target: ReplyTarget
    /// When the reads began.
    let since: Instant
    let deadline: Instant
    /// The owners of the keys for which too few have answered.
    var open: [ReplicaSet]
    var answered: [NodeID] = []
}

/// A transaction of which reads saw half was prepared at a majority of each key at some moment while they ran. So a majority is asked afterwards.
extension Node {
    mutating func beginProbe(_ names: [ObjectName], since: Instant, _ target: ReplyTarget) {
        var (open, owners, partitions) = ([ReplicaSet](), [NodeID](), Set<Int>())
        // Who reads one of several replicas has chosen not to wait for others.
        for name in names where self.quorum.replicas == 1 || !self.readsOne(in: name.bucket) {
            guard partitions.insert(self.ring.partition(of: name.token).index).inserted else { continue }
            let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
            open.append(replicas)
            for node in replicas.owners where !owners.contains(node) && self.isReachable(node) { owners.append(node) }
        }
        guard !open.isEmpty else { return self.answer(target, .transacted) }
        let (id, slots) = (
            TransactionID(coordinator: self.me, number: self.transactions.nextTag()), names.map(RecentWrites.slot)
        )
        self.transactions.probes[id.number] = Probe(
            target: target, since: since, deadline: self.now.instant.advanced(by: QuietPeers.checkInterval), open: open)
        for node in owners { self.tell(node, id, .probe(slots)) }
    }

    mutating func onProbed(_ number: UInt64, from node: NodeID, _ microseconds: UInt64) {
        guard var probe = self.transactions.probes.removeValue(forKey: number) else { return }
        // Twice the time and a millisecond allow for clocks of other rates, and for the age of a node's last look at its clock.
        let took = UInt64(clamping: self.now.instant.since(probe.since).nanoseconds / 1_000)
        guard microseconds > 2 * took + 1_000 else { return self.answer(probe.target, .failed(.conflict)) }
        probe.answered.append(node)
        probe.open.removeAll { [answered = probe.answered] in
            $0.suffices($0.reachablePlaces(answered.contains), overlap: 0)
        }
        if probe.open.isEmpty {
            self.answer(probe.target, .transacted)
        } else {
            self.transactions.probes[number] = probe
        }
    }

    mutating func expireProbes() {
        let now = self.now.instant
        for (number, probe) in self.transactions.probes.filter({ now >= $0.value.deadline }).sorted(by: {
            $0.key < $1.key
        }) {
            self.transactions.probes[number] = nil
            self.answer(probe.target, .failed(.conflict))
        }
    }
}
