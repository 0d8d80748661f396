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
