import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore

/// Sends the clients' requests, delivers their responses, and passes both to the checkers.
extension SimWorld {
    /// The deadline that clients send with a request.
    static let requestTimeout = TimeSpan.milliseconds(1_000)
    /// How long a client waits for an answer.
    static let clientTimeout = TimeSpan.milliseconds(1_200)
    /// The maximum number of attempts for one operation.
    static let attemptsMax = 3

    /// Starts a client's next operation.
    func onClientWakes(_ client: Int) {
        guard self.isServing else { return }
        if let change = self.drawBucketChange(client) {
            self.operations.append(change)
            return self.ask(self.operations.count - 1)
        }
        if let listing = self.drawListing(client) ?? self.drawQuery(client) {
            self.operations.append(listing)
            return self.ask(self.operations.count - 1)
        }
        if let clear = self.drawClear(client) {
            self.operations.append(clear)
            return self.ask(self.operations.count - 1)
        }
        if let change = self.drawAccess(client) {
            self.operations.append(change)
            return self.ask(self.operations.count - 1)
        }
        var operation = self.workload.drawOperation(client, marks: &self.marks)
        operation.user = self.user(of: client)
        operation.handedOverBefore = self.handedOver[operation.key, default: 0]
        switch operation.request {
        case .get, .write(.put): self.noteBefore(&operation)
        case .write(.delete(let delete)):
            operation.declared = self.oracle.declared(delete.seen, name: delete.name)
            self.keysDeleted.insert(operation.key)
        case .list, .query, .admin: break
        }
        self.operations.append(operation)
        self.ask(self.operations.count - 1)
    }

    /// Saves in `operation` the writes of its key that have been made so far, against which its result is later
    /// checked.
    func noteBefore(_ operation: inout ClientOperation) {
        operation.before = self.acknowledgedWrites(operation.key)
        operation.putsBefore = self.oracle.keys[operation.key].entries.count
    }

    /// Sends the current attempt of an operation.
    func ask(_ index: Int) {
        let operation = self.operations[index]
        let span = TimeSpan.microseconds(self.random.within(50...1_000))
        // Client connections can fail too. With network faults, one request in 64 is lost.
        let isLost = self.plan.faults.contains(.network) && self.isServing && self.random.chance(1, in: 64)
        if !isLost {
            self.queue.schedule(
                .request(operation: index, attempt: operation.attempt, node: operation.node), after: span)
        }
        self.queue.schedule(
            .clientTimeout(operation: index, attempt: operation.attempt), after: Self.clientTimeout)
    }

    /// Delivers a request to a node. A node that is down does not respond.
    func onRequest(_ index: Int, _ attempt: Int, node: Int) throws(Violation) {
        guard self.nodes[node].incarnation != nil else {
            self.operations[index].isUnheard = true
            return
        }
        self.hash.record(UInt64(index) << 8 | UInt64(attempt))
        if case .put(let write) = self.operations[index].kind { self.oracle.onSent(write: write, at: self.queue.now) }
        let address = ReplyAddress(connection: UInt64(attempt), request: UInt64(index))
        if let refusal = self.refusal(of: self.operations[index], at: node) {
            return try self.reply(address, .failed(refusal), from: node)
        }
        let request = self.weakened(self.operations[index].request, at: node)
        try self.feed(node, .client(address, request, timeout: Self.requestTimeout))
    }

    /// Sends a node's response to a client, after checking that its claims are true at this moment.
    func reply(_ address: ReplyAddress, _ response: ClientResponse, from index: Int) throws(Violation) {
        if address.connection == Self.operatorConnection { return }
        if address.connection == SimRedisHost.connection {
            return self.nodes[index].incarnation?.redis?.take(response, to: address.request) ?? ()
        }
        if address.connection == Self.raceConnection { return try self.onRaceAnswer(response, to: address) }
        let number = Int(address.request)
        let operation = self.operations[number]
        let name = self.workload.names[operation.key]
        if case .stored(_, let acks, let needed) = response {
            guard acks >= needed else {
                throw Violation("INV 1", "a write succeeded with \(acks) of \(needed) required acknowledgments")
            }
            let durable = self.nodes.map { $0.disk.knowledge(name) }
            let owed = self.copiesOwed(of: Int(acks), for: operation)
            switch operation.kind {
            case .put(let write):
                let (copies, entries) = try self.oracle.onPutStored(
                    write: write, name: name, acks: owed, durable: durable)
                // Check the write's timestamp only if the write waited for a peer, or if the cluster has one node.
                // Otherwise the node may not have learned its peers' clocks yet.
                if self.plan.keepsOrder, needed > 1 || self.nodes.count == 1 {
                    try self.oracle.checkOrder(
                        of: write, name: name, after: operation.before.map(\.write), among: operation.putsBefore,
                        isAlone: self.nodes.count == 1)
                }
                // A write that may have counted fallback nodes is recorded with 0 owners, because a read of the owners
                // can miss it.
                let size = if case .write(let request) = operation.request { request.sizes.all } else { QuorumSize.one }
                self.acknowledge(
                    Acknowledged(
                        write: write, entries: entries, writes: self.isStrict(operation) ? Int(needed) : 0, size: size),
                    key: operation.key, copies: copies)
            case .delete:
                try self.oracle.onDeleteStored(
                    removed: operation.declared, name: name, acks: owed,
                    durable: durable)
            case .get, .bucketSet, .list, .clear, .access:
                throw Violation("INV 1b", "a request that is not a write received a write acknowledgment")
            }
        }
        if case .buckets(let report) = response { try self.acknowledge(report, from: index) }
        if case .access = response { try self.acknowledgeAccess(number, from: index) }
        let shown = self.tampered(response, to: operation)
        let isLost = self.plan.faults.contains(.network) && self.isServing && self.random.chance(1, in: 64)
        if isLost { return }
        self.queue.schedule(
            .response(operation: number, shown), after: .microseconds(self.random.within(50...1_000)))
    }

    /// Handles a response that has reached its client.
    func onResponse(_ index: Int, _ response: ClientResponse) throws(Violation) {
        guard !self.operations[index].isOver else { return }
        self.told?.answers[index] = response
        let operation = self.operations[index]
        let name = self.workload.names[operation.key]
        switch response {
        case .stored(let context, _, _):
            self.mark(.writeStored)
            if case .write(.put(let put)) = operation.request, case .given(let given) = put.seen,
                !context.descends(from: given)
            {
                throw Violation(
                    "INV 6",
                    "a put returned the context \(context.entries), which does not cover the "
                        + "supplied context \(given.entries)"
                )
            }
        case .found(let record):
            let siblings = try Oracle.decoded(record, where: "the response to a get")
            if siblings.versions.count > 1 { self.mark(.siblingsRead) }
            if siblings.versions.isEmpty { throw Violation("INV 4", "a get found \(name) but returned no values") }
            try self.check(siblings, operation)
        case .notFound(let context):
            if !context.isEmpty { self.mark(.tombstoneRead) }
            if case .get(let get) = operation.request, self.isStrict(operation) {
                try self.checkAbsence(of: operation.key, to: get)
            }
            var siblings = Siblings()
            siblings.delete(seen: .given(context))
            try self.check(siblings, operation)
        case .failed(let failure):
            try self.onFailure(failure, index)
            return
        case .buckets: self.mark(.bucketSet)
        case .access: self.mark(.userSet)
        case .listed(let names):
            guard try self.take(names, operation) else {
                self.operations[index].isOver = true
                return
            }
        case .queried(let page):
            guard try self.take(page, operation) else {
                self.operations[index].isOver = true
                return
            }
        case .moment(let moment): if self.beginClearing(moment, index) { return }
        case .cleared(let page): if try self.take(page, index) { return }
        case .status, .location, .explained, .repairing, .ring, .cut, .inquired, .takeoverView, .done, .operated: break
        }
        self.finish(index)
    }

    /// Checks the result of a get, including INV 5 if the read and write quorums overlap.
    func check(_ siblings: Siblings, _ operation: ClientOperation) throws(Violation) {
        let name = self.workload.names[operation.key]
        let record = try self.oracle.verify(siblings, of: name, where: "the response from node \(operation.node)")
        if let client = operation.client { self.workload.clients[client].learn(siblings.context, key: operation.key) }
        guard case .get(let get) = operation.request else { return }
        // The final reads query every owner after all hints are delivered, so they must see every write.
        let isFinal = operation.client == nil
        // If damage has taken a write from all owners that acknowledged it, only hints may have it for now.
        let lostCopies = self.plan.isSloppy ? self.lostCopies(operation.key) : 0
        let due = operation.before.filter {
            isFinal || self.isStrict(operation) && self.meets($0, get.reads) && $0.writes > lostCopies
        }.map(\.write)
        if let missed = self.oracle.missing(from: record, of: name, acknowledged: due) {
            throw Violation(
                "INV 5",
                "a get of \(String(buffer: name.key)) with r=\(get.reads) missed write \(missed), which was "
                    + "acknowledged before the get began"
            )
        }
    }

    /// Whether only owners count toward the operation's quorum.
    private func isStrict(_ operation: ClientOperation) -> Bool {
        switch operation.request {
        case .write(.put(let put)): !self.plan.isSloppy || put.primaryWrites == .matching
        case .get(let get): !self.plan.isSloppy || get.primaryReads == .matching
        case .write(.delete), .list, .query, .admin: !self.plan.isSloppy
        }
    }

    private func onFailure(_ failure: Failure, _ index: Int) throws(Violation) {
        let operation = self.operations[index]
        switch failure {
        case .unknown, .timeout:
            try self.demandAnswer(operation, "failed with \(failure)")
            self.operations[index].isUncertain = true
            self.mark(.writeUnknown)
        case .unavailable, .overloaded, .tooLarge, .badRequest, .notMember, .corrupt, .exists, .denied, .diskFull,
            .clocksDisagree, .readOnly, .longList, .missingSegment, .notAtomic, .lockBusy, .lockTimeout, .conflict,
            .absentNodes, .unexpectedResponse:
            if case .unavailable = failure { self.mark(.unavailable) }
            // If the only fault is a change of N, every owner is reachable, so the request must not fail.
            if self.plan.faults == [.replicas], self.plan.nodeCount > 1, operation.request.name != nil,
                !failure.isOfRequest
            {
                try self.demandAnswer(operation, "failed with \(failure)")
            }
        }
        if operation.client == nil { self.finalReads.refused += 1 }
        if self.clearElsewhere(index) || self.retry(index) { return }
        if !self.operations[index].isUncertain, case .put(let write) = operation.kind {
            try self.oracle.checkRefused(write: write, name: self.workload.names[operation.key])
        }
        self.finish(index)
    }

    /// Reports a violation if a request to a running node fails or times out in a run whose only disturbances are
    /// planned ring changes.
    private func demandAnswer(_ operation: ClientOperation, _ what: String) throws(Violation) {
        guard self.plan.isGentle, operation.client != nil, !operation.isUnheard else { return }
        throw Violation("availability", "at node \(operation.node), \(operation.request) \(what)")
    }

    /// Handles a client's timeout.
    func onClientTimeout(_ index: Int, attempt: Int) throws(Violation) {
        guard !self.operations[index].isOver, self.operations[index].attempt == attempt else { return }
        try self.demandAnswer(self.operations[index], "received no response")
        self.operations[index].isUncertain = true
        if self.operations[index].client == nil { self.finalReads.refused += 1 }
        if !self.clearElsewhere(index), !self.retry(index) { self.finish(index) }
    }

    private func retry(_ index: Int) -> Bool {
        guard let client = self.operations[index].client, self.isServing,
            self.operations[index].attempt < Self.attemptsMax,
            self.workload.clients[client].random.chance(1, in: 2)
        else { return false }
        self.operations[index].attempt += 1
        self.operations[index].isUnheard = false
        self.mark(.retried)
        self.ask(index)
        return true
    }

    func finish(_ index: Int) {
        self.operations[index].isOver = true
        guard let client = self.operations[index].client else {
            self.finalReads.pending -= 1
            return
        }
        if self.isServing { self.queue.schedule(.clientWakes(client), after: self.workload.drawPause(client)) }
    }
}
