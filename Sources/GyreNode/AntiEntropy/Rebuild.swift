import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// A disk that was lost is filled again from the other owners.
///
/// Until a partition was compared with all its other owners this node does not answer reads of it and does not coordinate:
/// what it lacks may have been acknowledged with the help of the disk that is gone, and a read that met this node
/// and one that had missed the write would not see it. It does take writes.
struct Rebuild {
    /// What a plan holds for; another one is made when it changes.
    struct Ground: Equatable {
        let ring: UInt64
        let banned: [NodeID]
    }

    var ground: Ground
    /// By partition: the owners it was not compared with yet; nil once it is as good as theirs.
    var waiting: [Int: [NodeID]] = [:]
    /// By partition: the owners it was compared with.
    var compared: [Int: [NodeID]] = [:]
}

extension Node {
    /// Whether this node may not yet speak for the partition of `token`.
    @inline(__always)
    func isRebuilding(_ token: Token) -> Bool {
        guard self.healing.mustRebuild else { return false }
        guard let rebuild = self.healing.rebuild else { return true }
        return rebuild.waiting[self.trees.shape.partition(of: token)] != nil
    }

    /// Begins to rebuild once the ring is known, and plans anew when a newer ring is heard of or somebody is banned: whom the
    /// plan counts on may be gone for good, and has handed over what it held or lost it.
    mutating func continueRebuild() {
        guard self.healing.mustRebuild, self.ring.members.contains(where: { $0.node == self.me }) else { return }
        let ground = Rebuild.Ground(ring: self.ring.hash, banned: self.ringChange.banned)
        guard self.healing.rebuild?.ground != ground else { return }
        var rebuild = Rebuild(ground: ground, compared: self.healing.rebuild?.compared ?? [:])
        for partition in 0..<self.options.partitionCount {
            let owners = self.ring.owners(of: PartitionID(index: partition))
            guard owners.contains(self.me) else { continue }
            // Who is out of the ring now may still hold what it has not handed over yet.
            var before = self.healing.rebuild?.waiting[partition] ?? []
            if self.ringChange.state.nextReplicas != nil {
                // What the lost disk had fetched for the next ring may be on owners of the base only.
                let base = self.ringChange.baseRing.owners(of: PartitionID(index: partition))
                before += base.filter { !before.contains($0) }
            }
            let compared = rebuild.compared[partition] ?? []
            let others = (owners + before.filter { !owners.contains($0) }).filter {
                $0 != self.me && !compared.contains($0) && !self.ringChange.isBanned($0)
            }
            if !others.isEmpty { rebuild.waiting[partition] = others }
        }
        self.healing.rebuild = rebuild
        self.planRebuild(rebuild.waiting)
        self.endRebuildIfComplete()
    }

    private mutating func planRebuild(_ waiting: [Int: [NodeID]]) {
        let index: Int
        if let known = self.healing.plans.firstIndex(where: { $0.purpose == .rebuild }) {
            index = known
        } else {
            index = self.healing.plans.count
            self.healing.plans.append(
                ComparisonPlan(purpose: .rebuild, coordinator: self.me, pairs: [], patientUntil: .distantFuture))
        }
        let ownersMost = waiting.values.map(\.count).max() ?? 0
        self.healing.plans[index].pairs = self.roundsOfPairs(waiting, ownersMost: ownersMost)
        let counts = self.healing.plans[index].counts
        self.healing.plans[index].counts.planned =
            counts.compared + counts.failed + UInt64(self.healing.plans[index].pairs.count)
    }

    /// The comparisons of a rebuild or of a change of the ring, last first: each partition with one other owner, and only then with the next, which by
    /// then as a rule differs in nothing. At once, both would send everything. The first are spread over all owners.
    func roundsOfPairs(_ waiting: [Int: [NodeID]], ownersMost: Int) -> [(partition: Int, peer: NodeID)] {
        var pairs: [(partition: Int, peer: NodeID)] = []
        for round in (0..<max(1, ownersMost)).reversed() {
            for partition in 0..<self.options.partitionCount {
                guard let others = waiting[partition], round < others.count else { continue }
                pairs.append((partition, others[(partition + round) % others.count]))
            }
        }
        return pairs
    }

    /// Whether nobody waits any more for a comparison of a rebuild: it was done under the plan before, or its peer is gone.
    func isRebuildPairStale(_ pair: (partition: Int, peer: NodeID)) -> Bool {
        !(self.healing.rebuild?.waiting[pair.partition]?.contains(pair.peer) ?? false)
    }

    /// A partition was compared with one of its owners.
    mutating func noteRebuilt(_ partition: Int, from peer: NodeID) {
        self.healing.rebuild?.compared[partition, default: []].append(peer)
        guard var others = self.healing.rebuild?.waiting[partition] else { return }
        others.removeAll { $0 == peer }
        self.healing.rebuild?.waiting[partition] = others.isEmpty ? nil : others
        self.endRebuildIfComplete()
    }

    /// A repair of everything that finds this node rebuilding counts what that brings back, before and during it: an operator
    /// who asks for the lost keys wants to read how many came, whichever comparison brought them. The comparisons of the
    /// rebuild stay out of it; the repair makes its own.
    func countRebuild(into part: inout ComparisonPlan) {
        guard let request = part.purpose.repair, self.healing.mustRebuild, !request.isDry, request.bucket == nil,
            request.partition == nil,
            request.node == nil || request.node == self.me
        else { return }
        part.countsRebuild = true
        guard let rebuild = self.healing.plans.first(where: { $0.purpose == .rebuild })?.counts else { return }
        part.counts.add(
            differing: rebuild.keysDiffering, repaired: rebuild.keysRepaired, bytes: rebuild.bytesSent)
    }

    /// Whether a part is over; one that counts the rebuild as well waits for what of that can go on, as long as patience lasts.
    func isOver(_ part: ComparisonPlan) -> Bool {
        guard part.isOver, part.countsRebuild, self.healing.mustRebuild, self.now.instant < part.patientUntil,
            let rebuild = self.healing.plans.first(where: { $0.purpose == .rebuild })
        else { return part.isOver }
        return rebuild.active == 0 && !rebuild.pairs.contains { self.isReachable($0.peer) }
    }

    /// The counts of a part, with what comparisons of the rebuild that are still under way have done.
    func countsNow(of part: ComparisonPlan) -> RepairCounts {
        var counts = part.counts
        guard part.countsRebuild else { return counts }
        var indices: [Int] = []
        self.healing.exchanges.indices(into: &indices) { $0.purpose == .rebuild }
        for index in indices { counts.add(self.healing.exchanges[index]) }
        return counts
    }

    private mutating func endRebuildIfComplete() {
        guard let rebuild = self.healing.rebuild, rebuild.waiting.isEmpty, self.healing.mustRebuild else { return }
        self.healing.mustRebuild = false
        self.healing.rebuild = nil
        self.retireReplaced()
        let tag = self.diskTag(.note)
        self.store(.keep(tag, document: .refilled, ByteBuffer(integer: UInt8(1))))
        self.event(.refilled)
    }
}
