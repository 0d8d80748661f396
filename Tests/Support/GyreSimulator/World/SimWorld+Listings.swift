import GyreBase
import GyreMessages
import NIOCore

/// The state of a client that is listing the bucket.
struct Listing: Sendable {
    /// The keys that the listing must include. Each has a write that was acknowledged before the listing began, by
    /// enough owners that every read sees it.
    let due: [Int]
    /// The keys that the listing has returned so far.
    var shown: Set<ByteBuffer> = []
}

/// Occasionally a client lists the bucket page by page, while other clients write to it.
extension SimWorld {
    /// In runs with listings, makes one operation in 16 start a listing.
    func drawListing(_ client: Int) -> ClientOperation? {
        guard self.plan.lists, self.listRandom.chance(1, in: 16) else { return nil }
        let due = self.workload.names.indices.filter(self.isDue)
        return self.page(client, from: .start, Listing(due: due))
    }

    /// Whether every read must see some write of the key. This can become false if the write's only copy is lost with a
    /// disk.
    private func isDue(_ key: Int) -> Bool {
        self.acknowledgedWrites(key).contains { self.meets($0) }
    }

    private func page(_ client: Int, from position: ListPosition, _ listing: Listing) -> ClientOperation {
        let request = ListRequest(
            bucket: self.workload.names.first?.bucket, from: position, limit: UInt32(1 + self.listRandom.below(3)))
        let node = Int(self.listRandom.below(UInt64(self.plan.machineCount)))
        var operation = ClientOperation(client: client, kind: .list, key: 0, request: .list(request), node: node)
        operation.listing = listing
        return operation
    }

    /// Handles one page of a listing. Returns false if the listing continues with a new operation for the next page.
    func take(_ names: ListedNames, _ operation: ClientOperation) throws(Violation) -> Bool {
        guard var listing = operation.listing, let client = operation.client else { return true }
        for name in names.names {
            guard let key = self.workload.names.firstIndex(where: { $0.key == name }),
                !self.oracle.keys[key].entries.isEmpty
            else { throw Violation("INV 1b", "a listing contains \(String(buffer: name)), which was never written") }
            listing.shown.insert(name)
        }
        if let next = names.next {
            self.operations.append(self.page(client, from: next, listing))
            self.ask(self.operations.count - 1)
            return false
        }
        self.mark(.listedWhole)
        for key in listing.due where self.isDue(key) && !self.keysDeleted.contains(key) {
            guard listing.shown.contains(self.workload.names[key].key) else {
                throw Violation(
                    "INV 5",
                    "a listing missed \(String(buffer: self.workload.names[key].key)), which was "
                        + "written before the listing began"
                )
            }
        }
        return true
    }
}
