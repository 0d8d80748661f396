import GyreBase
import GyreCausality
import GyreMessages

/// The state of a client that is clearing the bucket.
struct Clearing {
    /// For each key, the writes that the clear must remove. They were acknowledged before it began, by enough owners
    /// that every read sees them.
    let due: [[Acknowledged]]
    /// For each key, the further writes that an exact clear must remove. They were acknowledged by W nodes, which may
    /// include fallbacks.
    let dueIfExact: [[Acknowledged]]
    /// The progress of the clear. Nil until the client has received the `Moment` that determines which writes to
    /// delete.
    var walk: ClearWalk?
    var moment: Moment?
    /// The remaining number of retries on another node.
    var retriesLeft = 30
}

/// Occasionally a client clears the bucket page by page, while other clients write to it.
extension SimWorld {
    /// In runs with clears, makes one operation in 32 start a clear, unless one is in progress.
    func drawClear(_ client: Int) -> ClientOperation? {
        guard self.plan.clears, self.clearing == nil, self.clearRandom.chance(1, in: 32) else { return nil }
        let due = self.workload.names.indices.map { key in
            self.acknowledgedWrites(key).filter { self.meets($0) }
        }
        let dueIfExact = self.workload.names.indices.map { key in
            self.acknowledgedWrites(key).filter { !self.meets($0) && self.hasStandardWrites($0) }
        }
        self.clearing = Clearing(due: due, dueIfExact: dueIfExact)
        self.keysDeleted.formUnion(self.workload.names.indices)
        return self.clear(client, .moment(after: nil, isExact: self.options.plantedBug != .clearByTimestamp))
    }

    private func hasStandardWrites(_ one: Acknowledged) -> Bool {
        let (replicas, writes) = (self.plan.replicas, self.plan.writes)
        return self.plan.everyReplicas.count == 1 && one.size.count(of: replicas, standard: writes) >= writes
    }

    private func clear(_ client: Int, _ request: AdminRequest) -> ClientOperation {
        let node = Int(self.clearRandom.below(UInt64(self.plan.machineCount)))
        return ClientOperation(client: client, kind: .clear, key: 0, request: .admin(request), node: node)
    }

    /// Starts deleting once the client has received the `Moment`. Returns false if no clear is in progress.
    func beginClearing(_ moment: Moment, _ index: Int) -> Bool {
        guard self.clearing != nil, let bucket = self.workload.names.first?.bucket else { return false }
        let isExact = moment.isExact || self.options.plantedBug == .clearByTimestamp
        self.oracle.cutoffs.onTold(moment, isExact: isExact, at: self.queue.now)
        self.oracle.judgesClears = self.oracle.cutoffs.areAllExact || !self.plan.faults.contains(.clock)
        self.clearing?.moment = moment
        self.clearing?.walk = ClearWalk(buckets: [bucket], moment: moment)
        return self.askNextPage(after: index)
    }

    /// Handles the response to one page. Returns false if no further page was requested.
    func take(_ page: ClearedKeys, _ index: Int) throws(Violation) -> Bool {
        // The response may belong to an abandoned clear.
        guard case .admin(.clear(let request)) = self.operations[index].request,
            self.clearing?.moment?.date == request.moment.date
        else { return false }
        self.clearing?.walk?.take(page, of: request)
        if request.isSurvey, self.clearing?.walk?.isSurveying == false {
            self.oracle.cutoffs.onSurveyed(at: self.queue.now)
        }
        if self.askNextPage(after: index) { return true }
        guard let clearing = self.clearing else { return false }
        self.clearing = nil
        self.mark(.clearedWhole)
        for (key, due) in clearing.due.enumerated() {
            let writes = request.moment.isExact ? due + clearing.dueIfExact[key] : due
            let name = self.workload.names[key]
            // Skip the writes that have since been lost with a disk.
            let acknowledged = Set(self.acknowledgedWrites(key).map(\.write))
            try self.oracle.onCleared(
                writes.filter { acknowledged.contains($0.write) }.flatMap(\.entries), of: name,
                durable: self.nodes.flatMap { $0.disk.knowledge(name) }, hasLostDisk: self.lostCopies(key) > 0)
        }
        return false
    }

    /// Falsifies the response to a step of a clear, as the planted bug requires.
    func tamperedForClear(_ response: ClientResponse) -> ClientResponse {
        func unbounded(_ dots: VersionVector) -> VersionVector {
            VersionVector(dots.entries.map { Dot(node: $0.node, counter: .max) })
        }
        switch (self.options.plantedBug, response) {
        case (.clearTooLate, .moment(var moment)):
            moment.merge(Moment(unissued: unbounded(moment.unissued)))
            return .moment(moment)
        case (.clearBesideHints, .moment(var moment)):
            moment.absent = []
            return .moment(moment)
        case (.clearUnknownAuthors, .cleared(var page)):
            page.authors = unbounded(page.authors)
            return .cleared(page)
        case (.clearWithoutSurvey, .cleared(var page)) where !page.authors.isEmpty:
            page.authors = VersionVector([Dot(node: NodeID(rawValue: .max), counter: 1)])
            return .cleared(page)
        default: return response
        }
    }

    private func askNextPage(after index: Int) -> Bool {
        guard let client = self.operations[index].client, let request = self.clearing?.walk?.next() else {
            return false
        }
        self.operations[index].isOver = true
        self.operations.append(self.clear(client, .clear(request)))
        self.ask(self.operations.count - 1)
        return true
    }

    /// Retries a failed step of a clear on a random node. Returns false for other operations, and when the client gives
    /// up.
    func clearElsewhere(_ index: Int) -> Bool {
        guard case .clear = self.operations[index].kind, let clearing = self.clearing else { return false }
        guard clearing.retriesLeft > 0, self.isServing else {
            self.clearing = nil
            return false
        }
        self.clearing?.retriesLeft -= 1
        guard let client = self.operations[index].client, case .admin(let request) = self.operations[index].request
        else {
            return false
        }
        self.operations[index].isOver = true
        self.operations.append(self.clear(client, request))
        self.ask(self.operations.count - 1)
        return true
    }
}
