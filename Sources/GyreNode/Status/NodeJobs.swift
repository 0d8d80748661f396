package import GyreBase
package import GyreMessages

/// One node's view of a repair in progress.
package struct RepairUnderWay: Sendable {
    package let request: RepairRequest
    /// The node on which the repair was started.
    package let coordinator: NodeID
    /// The totals of all nodes if `began` is set, and otherwise only this node's counts.
    package let counts: RepairCounts
    /// When the repair began. Nil if it was started on another node or in an earlier incarnation.
    package let began: Instant?
}

/// Reports the node's long-running jobs to operators.
extension Node {
    /// The repairs that this node coordinates, and its part of all repairs.
    package var repairsUnderWay: [RepairUnderWay] { self.repairs.repairsUnderWay(self) }

    /// A repair that was started on this node, and how long it has taken.
    package func coordinatedRepair(_ id: UInt64) -> (request: RepairRequest, duration: TimeSpan)? {
        self.repairs.coordinatedRepair(id, self)
    }

    /// The progress of the rebuild of a lost disk; nil if there is none.
    package var rebuildCounts: RepairCounts? {
        self.repairs.mustRebuild ? self.repairs.counts(of: .rebuild) ?? RepairCounts() : nil
    }

    /// The data that a ring change is moving to and from this node.
    package var transfers: RingReport { self.ringReport() }

    /// Whether this node is currently listing, counting or deleting keys for the job `clear`.
    package func isUnderWay(_ clear: ClientJobs.Clear) -> Bool {
        var isFound = false
        self.clears.visit { operation in
            switch operation.phase {
            case .listing(let request, _, _), .counting(let request, _, _), .deleting(let request, _):
                if clear.has(request) { isFound = true }
            case .collecting, .fixing: break
            }
        }
        return isFound
    }
}
