package import GyreBase
package import GyreMessages

/// A repair that is not over, as one node knows it.
package struct RepairUnderWay: Sendable {
    package let request: RepairRequest
    /// Where it was started.
    package let coordinator: NodeID
    /// Of all nodes where `began` is known, and else of this one's part.
    package let counts: RepairCounts
    /// Nil for a repair that was started elsewhere, or in an earlier life.
    package let began: Instant?
}

/// The long work that a node does, for operators.
extension Node {
    /// Those that it coordinates, and its part of all.
    package var repairsUnderWay: [RepairUnderWay] {
        var repairs: [RepairUnderWay] = []
        for run in self.healing.repairRuns where !self.isOver(run) {
            repairs.append(
                RepairUnderWay(request: run.request, coordinator: self.me, counts: run.counts, began: run.began))
        }
        for plan in self.healing.plans {
            guard let request = plan.purpose.repair else { continue }
            repairs.append(
                RepairUnderWay(request: request, coordinator: plan.coordinator, counts: plan.counts, began: nil))
        }
        return repairs
    }

    /// A repair that was started on this node, and how long it took or has taken so far.
    package func coordinatedRepair(_ id: UInt64) -> (request: RepairRequest, duration: TimeSpan)? {
        guard let run = self.healing.repairRuns.first(where: { $0.request.id == id }) else { return nil }
        return (run.request, (self.isOver(run) ? run.ended : self.now.instant).since(run.began))
    }

    /// How far a lost disk is filled again; nil when there is none to fill.
    package var rebuildCounts: RepairCounts? {
        guard self.healing.mustRebuild else { return nil }
        return self.healing.plans.first { $0.purpose == .rebuild }?.counts ?? RepairCounts()
    }

    /// What a change of the ring moves to and from this node.
    package var transfers: RingReport { self.ringReport() }

    /// Whether a page of that clear is being done.
    package func isUnderWay(_ clear: ClientJobs.Clear) -> Bool {
        var isFound = false
        self.clears.visit { operation in
            switch operation.phase {
            case .listing(let request, _, _), .counting(let request, _, _), .deleting(let request, _):
                if clear.has(request) { isFound = true }
            case .fixing: break
            }
        }
        return isFound
    }
}
