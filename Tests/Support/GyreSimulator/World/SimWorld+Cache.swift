import GyreBase
import GyreNode
import GyreStorage

extension SimulationOptions {
    /// Whether the nodes of this run have a record cache, which read rounds need. Two seeds of three do.
    var cachesReads: Bool { self.seed % 3 != 0 }
}

extension SimWorld {
    /// Lets the running node of `machine` answer reads from memory: half of them, or all if the plan says so. Like the
    /// real cache, this one has only intact records that the disk would return, and it keeps working while the disk hangs.
    func giveRecordCache(to machine: SimNode) {
        var random = machine.randomRoot.split("cache", index: machine.incarnationNumber)
        machine.incarnation?.node.readCache = { [unowned self, unowned machine] name, depth in
            guard self.plan.cachesAllReads || random.chance(1, in: 2) else { return nil }
            let request = StorageRequest.read(StorageTag(rawValue: 0), name, depth)
            let outcome = machine.disk.read(request).outcome
            guard let read = CachedRead(outcome) else { return nil }
            self.trace?.onDisk(request, outcome, at: machine.index)
            self.marks[.cacheHit, default: 0] += 1
            return read
        }
    }
}
