import GyreStorage

/// Checks the disks' hint operations.
extension SimWorld {
    /// Checks that a delivered hint is dropped only after its writes are on a replica's disk (INV 10). Also counts the
    /// hint events that the run has exercised.
    func checkHintWork(_ request: StorageRequest, _ outcome: StorageOutcome, at index: Int) throws(Violation) {
        guard case .hint(_, let hint) = request else { return }
        switch (hint, outcome) {
        case (.keep, .merged): self.mark(.hintKept)
        case (.update, .updated): self.mark(.standInCoordinated)
        case (_, .refused(.hintsFull)): self.mark(.hintsFull)
        case (.drop(let target, let name, .some), .dropped(_, true)):
            self.mark(.hintDelivered)
            // Hints for a former member must go to the current owners. Damage between a receiver's acknowledgment
            // and the drop is not the node's fault, so it is ignored.
            let isOwner = self.allOwners(of: name, at: index).contains { self.nodes[$0].id == target }
            let receivers =
                isOwner ? self.nodes.indices.filter { self.nodes[$0].id == target } : self.owners(of: name, at: index)
            let intact = receivers.filter { $0 != index && !self.salvages.losers[name, default: []].contains($0) }
            let disks = intact.map { ($0, self.nodes[$0].disk.madeSafe(name)) }
            let wasHandedOver = self.oracle.index(of: name).flatMap { self.handedOver[$0] } != nil
            if self.plan.spareCount > 0 || self.plan.faults.contains(.replicas) || wasHandedOver {
                // Ownership may have changed since the hint was sent, and former owners hand their data over. A current
                // owner that stored the hint for a former owner has the write among its own objects.
                let others = self.nodes.indices.filter { $0 != index && self.nodes[$0].role == .member }
                try self.oracle.checkDropIsKept(
                    at: index, target: target, name: name, others: others.map { self.nodes[$0].disk.madeSafe(name) })
            } else {
                try self.oracle.checkDrop(at: index, target: target, name: name, receivers: disks)
            }
        default: break
        }
    }
}
