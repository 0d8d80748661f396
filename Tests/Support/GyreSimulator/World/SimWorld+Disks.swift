import GyreBase
import GyreNode
import GyreStorage

/// The writes and syncs of the disks.
extension SimWorld {
    func onDiskWrite(_ index: Int, incarnation: UInt64) throws(Violation) {
        let machine = self.nodes[index]
        guard machine.incarnationNumber == incarnation, machine.incarnation != nil else { return }
        machine.steps += 1
        for (request, outcome, batch) in machine.disk.writeQueue() {
            self.told?.onStaged?(request, outcome)
            self.trace?.onDisk(request, outcome, at: index)
            self.onWritten?(index, request, outcome)
            try self.checkHintWork(request, outcome, at: index)
            try self.checkRemoval(request, outcome, at: index)
            try self.oracle.onStaged(request, outcome, node: index, incarnation: incarnation, batch: batch)
        }
        self.queue.schedule(.diskSync(node: index, incarnation: incarnation), after: machine.drawSync())
        for reply in machine.disk.takeEarlyReplies() { try self.feed(index, .storage(reply)) }
    }

    func onDiskSync(_ index: Int, incarnation: UInt64) throws(Violation) {
        let machine = self.nodes[index]
        guard machine.incarnationNumber == incarnation, machine.incarnation != nil else { return }
        machine.steps += 1
        let replies = machine.disk.sync()
        let disk = machine.disk
        try self.oracle.onSynced(node: index) { disk.storedBody($0) }
        if machine.disk.isBusy {
            self.queue.schedule(.diskWrite(node: index, incarnation: incarnation), after: machine.disk.drawWrite())
        }
        for reply in replies { try self.feed(index, .storage(reply)) }
    }
}
