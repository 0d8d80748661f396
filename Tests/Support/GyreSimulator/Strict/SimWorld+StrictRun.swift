import GyreBase
import GyreCausality
import GyreHistory
import GyreMessages
import GyreNode

/// The phases of a run of `--workload strict`.
extension SimWorld {
    /// The time allowed for the strict guarantee to come into force when there are no faults.
    private static let strictnessMax = TimeSpan.seconds(120)
    /// How long a node may take to answer a command when there are no faults.
    private static let replyMax = TimeSpan.seconds(30)
    /// How long a node refuses to grant locks after it starts, so that the locks granted by its previous incarnation
    /// expire.
    static let lockDelay = TimeSpan.seconds(4)
    /// How long after a network partition ends a node may take to notice a broken connection.
    private static let aftermath = TimeSpan.seconds(10)

    func runStrict(_ strict: StrictPlan) throws(Violation) {
        let clients = StrictClients(self, plan: strict, random: SeededRandom(seed: self.options.seed).split("clients"))
        self.strictClients = clients
        try self.boot()
        try self.run(to: self.queue.now.advanced(by: Self.lockDelay))
        let isStrictAtFirst = !strict.startsSloppy && !self.plan.startsWithoutID
        if !isStrictAtFirst { try self.becomeStrict(clients) }
        try self.awaitStrictness()
        try self.readAll(clients, through: [self.members[0]])
        if !isStrictAtFirst { clients.history.restart(afterReads: clients.keys.count) }
        let pipelineOrder = PipelineOrder(self)
        clients.pipelineOrder = pipelineOrder
        clients.leases = Leases(self)
        if self.plan.collectionLimits == LargeHash.limits { clients.largeHash = LargeHash(self) }
        // Omit the bitmap in runs with an injected bug, so that the linearizability check must catch the bug.
        clients.usesBitmap = self.options.seed % 3 == 2 && self.options.plantedBug == nil

        // The first second has no faults, so that every run has acknowledged writes that a later fault could lose.
        clients.expectsSuccess = true
        try self.serve(clients, for: .seconds(1), hasFaults: false)
        clients.expectsSuccess = self.plan.faults.isEmpty
        try self.serve(clients, for: .seconds(Int64(self.options.virtualSeconds)), hasFaults: true)
        try self.heal()
        // These requests overlap with repairs, node restarts and unfinished writes.
        try self.serve(clients, for: .seconds(3), hasFaults: false)
        self.isServing = false
        try self.checkHistory(clients)

        try self.converge()
        try self.awaitReplies(clients)
        try self.readAll(clients, through: self.finalReaders)
        try self.checkHistory(clients)
        try pipelineOrder.check()
        try clients.leases?.check()
        try clients.largeHash?.check(through: self.finalReaders)
        if clients.usesBitmap { try self.checkBitmap() }
        for key in clients.keys where key.kind == .mixedQuorums {
            try clients.history.checkLastWrite(of: key)
            self.mark(.lastWriteKept)
        }
        try self.countChecked(clients.history.checked)
    }

    private func serve(_ clients: StrictClients, for span: TimeSpan, hasFaults: Bool) throws(Violation) {
        if !self.isServing { clients.start() }
        self.isServing = true
        self.isCalm = !hasFaults
        if hasFaults {
            self.links.rates = self.plan.links
            self.scheduleFaults()
        }
        try self.run(to: self.queue.now.advanced(by: span))
    }

    /// Runs the clients under faults while the database is not strict, which leaves records without ballots. Then
    /// upgrades the cluster or switches it to strict mode.
    private func becomeStrict(_ clients: StrictClients) throws(Violation) {
        clients.isStrict = false
        try self.serve(clients, for: .seconds(Int64(self.options.virtualSeconds + 1) / 2), hasFaults: true)
        try self.heal()
        self.plan.faults.removeAll { $0 == .upgrade }
        try self.run(to: self.queue.now.advanced(by: Self.aftermath))
        try self.awaitAgreement("before the switch to strict keys")
        try self.awaitReplies(clients)
        if self.plan.strict?.startsSloppy ?? false { try self.setSloppy(false, at: self.members[0].index) }
        clients.isStrict = true
        self.mark(.becameStrict)
    }

    /// Waits, as an operator would, until a node reports that the strict guarantee is in force.
    func awaitStrictness() throws(Violation) {
        let isInForce = {
            self.members.contains {
                $0.incarnation?.node.strictness(of: BucketName.redisDatabases[0]).guarantee == .inForce
            }
        }
        try self.poll(until: self.queue.now.advanced(by: Self.strictnessMax), isDone: isInForce)
        guard isInForce() else { throw Violation("INV 35", "the strict guarantee does not come into force") }
    }

    func awaitReplies(_ clients: StrictClients) throws(Violation) {
        try self.run(until: self.queue.now.advanced(by: Self.replyMax), isDone: { clients.unanswered == nil })
        guard let operation = clients.unanswered else { return }
        throw Violation("availability", "a node that kept running never answered \(operation)")
    }

    /// Reads every key through each of the machines. No read may fail.
    func readAll(_ clients: StrictClients, through machines: [SimNode]) throws(Violation) {
        clients.expectsSuccess = true
        for host in machines.compactMap({ $0.incarnation?.redis }) {
            for key in clients.keys { clients.read(key, at: host) }
            try self.awaitReplies(clients)
        }
    }

    func checkHistory(_ clients: StrictClients) throws(Violation) {
        try clients.history.check(clients.keys, until: self.queue.now.advanced(by: ExpiryPeriod.margin))
    }

    /// Counts the checked operations. A run without a successful read and write fails, because it has tested nothing.
    private func countChecked(_ operations: ArraySlice<HistoryOperation>) throws(Violation) {
        for operation in operations {
            switch operation.outcome {
            case .completed:
                self.mark(operation.commands.allSatisfy(\.isRead) ? .strictRead : .strictWrite)
                if Set(operation.commands.map(\.key)).count > 1 { self.mark(.strictTransaction) }
            case .unknown(let isFenced):
                if !operation.commands.allSatisfy(\.isRead) { self.mark(isFenced ? .strictFenced : .strictUnknown) }
            case .failed:
                self.mark(.strictRefused)
            }
        }
        guard self.marks[.strictWrite] != nil, self.marks[.strictRead] != nil else {
            throw Violation("INV 35", "the history has no successful write or no successful read to check")
        }
    }
}
