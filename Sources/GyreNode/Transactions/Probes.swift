import GyreBase
import GyreMessages
import GyreRing

/// When transactions last wrote each key on this node. Keys are grouped into slots by the low bits of their tokens. A
/// collision only makes a reader retry with locks.
struct RecentWrites {
    /// The start of this incarnation. Earlier writes are unknown, so every slot counts as written at this time.
    private let since: Instant
    private var slots: [(open: Int, at: Instant)] = []

    init(since: Instant) { self.since = since }

    static func slot(of name: ObjectName) -> UInt16 { UInt16(truncatingIfNeeded: name.token.rawValue) }

    /// Records that a key has been prepared (`open` is 1) or is no longer prepared (-1).
    mutating func note(_ name: ObjectName, open: Int, at now: Instant) {
        if self.slots.isEmpty { self.slots = Array(repeating: (0, self.since), count: 1 << 16) }
        let slot = Int(Self.slot(of: name))
        self.slots[slot] = (self.slots[slot].open + open, now)
    }

    /// The time in microseconds since a key in any of these slots was last prepared; 0 if one still is.
    func age(of slots: [UInt16], at now: Instant) -> UInt64 {
        var latest = self.since
        for slot in slots where !self.slots.isEmpty {
            latest = max(latest, self.slots[Int(slot)].open > 0 ? now : self.slots[Int(slot)].at)
        }
        return UInt64(clamping: now.since(latest).nanoseconds / 1_000)
    }
}

/// A check whether reads without locks may have seen only part of a transaction.
struct Probe {
    let target: ReplyTarget
    /// When the reads began.
    let since: Instant
    let deadline: Instant
    /// The replica sets of the keys for which too few owners have answered.
    var open: [ReplicaSet]
    var answered: [NodeID] = []
}

/// Probes, which check that reads without locks did not see only part of a transaction. Such a transaction would have
/// been prepared on a majority of each key's owners during the reads. A probe therefore asks a majority afterward when
/// these keys were last prepared.
extension Node {
    mutating func beginProbe(_ names: [ObjectName], since: Instant, _ target: ReplyTarget) {
        guard self.hasAdoptedCurrent || names.count <= TransactionLimits.previousKeysMax else {
            return self.answer(target, .failed(.conflict))
        }
        var (open, owners, partitions) = ([ReplicaSet](), [NodeID](), Set<Int>())
        // Skip buckets that read only one of several replicas. Their clients have chosen not to wait for the others.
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
        // The last prepare must predate the reads. The factor and the extra millisecond allow for clock errors.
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
