public import GyreBase
public import GyreMessages

/// One node's view of a repair in progress.
public struct RepairUnderWay: Sendable {
    public let request: RepairRequest
    /// The node on which the repair was started.
    public let coordinator: NodeID
    /// The totals of all nodes if `began` is set, and otherwise only this node's counts.
    public let counts: RepairCounts
    /// When the repair began. Nil if it was started on another node or in an earlier incarnation.
    public let began: Instant?
}

/// Reports the node's long-running jobs to operators.
extension Node {
    /// The repairs that this node coordinates, and its part of all repairs.
    public var repairsUnderWay: [RepairUnderWay] { self.repairs.repairsUnderWay(self) }

    /// A repair that was started on this node, and how long it has taken.
    public func coordinatedRepair(_ id: UInt64) -> (request: RepairRequest, duration: TimeSpan)? {
        self.repairs.coordinatedRepair(id, self)
    }

    /// The progress of the rebuild of a lost disk; nil if there is none.
    public var rebuildCounts: RepairCounts? {
        self.repairs.mustRebuild ? self.repairs.counts(of: .rebuild) ?? RepairCounts() : nil
    }

    /// The data that a ring change is moving to and from this node.
    public var transfers: RingReport { self.ringReport() }

    /// Whether this node is currently listing, counting or deleting keys for the job `clear`.
    public func isUnderWay(_ clear: ClientJobs.Clear) -> Bool {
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
