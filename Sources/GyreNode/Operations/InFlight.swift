import GyreBase
import GyreMessages
import GyreStorage

/// The kinds of operations that a node has in flight. The kind is the top four bits of an operation's tag.
///
/// Every query about all operations is an exhaustive `switch` in this file, so a new kind does not compile until each
/// query handles it. Do not add a `default`, because a forgotten kind can bring deleted data back. Four bits allow 15
/// kinds. Further operations must share a kind, as the region operations do, or widen the field.
enum OperationKind: UInt64, CaseIterable {
    /// A write that this node coordinates.
    case put = 1
    /// A read that this node coordinates, or a `ReadRound`.
    case get
    /// A request that was passed to another node.
    case forward
    /// A local disk request that belongs to no other kind. See `DiskWork`.
    case diskWork
    /// The replacement of a corrupt record.
    case heal
    /// The delivery of a hint.
    case delivery
    /// A Merkle exchange that this node leads.
    case exchange
    /// Reads or merges for an exchange that another node leads.
    case served
    /// The local part of `gyre explain`.
    case inspection
    /// A `gyre explain` that this node coordinates.
    case explain
    /// A page of a listing or of a query.
    case list
    /// A lock that this node acquires or holds for a client.
    case lock
    /// A page of a bucket that is being cleared.
    case clear
    /// A transaction that this node coordinates or takes part in.
    case transaction
    /// Work for other regions and for the change feed.
    case region

    /// The kind of the operation that has `tag`; nil for tag 0.
    init?(tag: UInt64) { self.init(rawValue: tag >> 60) }

    // The order in which the kinds are processed on a tick, and when a peer is lost. It determines the order of
    // effects, so recorded simulator seeds depend on it. Kinds that are not listed come last.
    fileprivate static let expiryOrder = Self.all(startingWith: [
        .put, .get, .forward, .lock, .heal, .delivery, .exchange, .explain, .list, .clear,
    ])
    fileprivate static let failureOrder = Self.all(startingWith: [
        .put, .get, .list, .clear, .transaction, .lock, .forward, .heal, .delivery, .exchange,
    ])

    private static func all(startingWith first: [Self]) -> [Self] {
        first + Self.allCases.filter { !first.contains($0) }
    }
}

extension Node {
    // MARK: - Which operations exist

    /// Whether the operation that has `tag` is still in flight.
    func isInFlight(_ tag: UInt64) -> Bool {
        switch OperationKind(tag: tag) {
        case .put: self.puts.index(of: tag) != nil
        case .get: self.gets.index(of: tag) != nil || self.readRounds.index(of: tag) != nil
        case .forward: self.forwards.index(of: tag) != nil
        case .diskWork: self.diskWork.index(of: tag) != nil
        case .heal: self.heals.index(of: tag) != nil
        case .delivery: self.handoff.isDelivering(tag)
        case .exchange, .served: self.exchanges.isInFlight(tag)
        case .inspection: self.inspections.index(of: tag) != nil
        case .explain: self.explains.index(of: tag) != nil
        case .list: self.lists.index(of: tag) != nil || self.queries.isInFlight(tag)
        case .lock: self.locks.index(of: tag) != nil
        case .clear: self.clears.index(of: tag) != nil
        case .transaction: self.transactions.underWay.contains(tag)
        case .region: self.regions.inbox.arrival(tag) != nil || self.regions.fetches.contains { $0.tag == tag }
        case nil: false
        }
    }

    /// Whether the operation that has `tag` is in flight and passes its trace on to its effects.
    func keepsTrace(_ tag: UInt64) -> Bool {
        switch OperationKind(tag: tag) {
        case .put, .get, .forward: self.isInFlight(tag)
        // A lock stores its own trace, and the other kinds are not traced.
        case .diskWork, .heal, .delivery, .exchange, .served, .inspection, .explain, .list, .lock, .clear, .transaction,
            .region, nil:
            false
        }
    }

    // MARK: - Load and shutdown

    /// The operations that count toward `NodeOptions.inFlightMax`.
    public var inFlight: Int {
        // A loop over all kinds would cost every request several hundred instructions.
        var total = self.load(of: .put) + self.load(of: .get) + self.load(of: .forward)
        total += self.load(of: .diskWork) + self.load(of: .heal) + self.load(of: .list)
        total += self.load(of: .lock) + self.load(of: .transaction)
        invariant(
            total == OperationKind.allCases.reduce(0) { $0 + self.load(of: $1) }, "a kind of operation is not counted")
        return total + self.early.count + self.startup.count
    }

    @inline(__always)
    private func load(of kind: OperationKind) -> Int {
        switch kind {
        // A write whose client was answered counts only until the local disk has stored it.
        case .put: self.puts.count - self.writes.answered + self.writes.silent
        case .get: self.gets.count + self.readRounds.count
        case .forward: self.forwards.count + self.forwarding.delayedCount
        case .diskWork: self.diskWork.count
        case .heal: self.heals.count
        case .list: self.lists.count + self.queries.count
        case .lock: self.locks.count + self.ballots.sets.count
        case .transaction: self.transactions.count
        // These count through the disk requests and the puts that they start.
        case .delivery, .exchange, .served, .inspection, .explain, .clear, .region: 0
        }
    }

    /// Whether a client still waits for an answer. A node completes a shutdown, or leaves its cluster, only when this
    /// is false.
    var hasWaitingClients: Bool {
        !self.early.isEmpty || self.startup.count > 0
            || OperationKind.allCases.contains { self.hasWaitingClients(for: $0) }
    }

    private func hasWaitingClients(for kind: OperationKind) -> Bool {
        switch kind {
        case .put: self.puts.count > self.writes.answered
        case .get: self.gets.count + self.readRounds.count + self.openRounds.count > 0
        case .forward: self.forwards.count + self.forwarding.delayedCount > 0
        case .list: self.lists.count + self.queries.count > 0
        case .lock: self.locks.count > 0 || self.ballots.sets.count > 0
        case .clear: self.clears.count > 0
        case .transaction: self.transactions.count > 0
        case .explain: self.explains.count > 0
        // A barrier that only moves buckets to another home region has no waiting client.
        case .region:
            !self.feeds.isEmpty || self.regions.invitation != nil || self.regions.pendingRemoval != nil
                || self.regions.barriers.contains(where: \.homes.isEmpty)
        // These wait only for the local disk, and the shell waits for the disk before it closes connections.
        case .diskWork, .served, .inspection: false
        case .heal, .delivery, .exchange: false
        }
    }

    // MARK: - Tombstone collection

    /// The tags of the operations that may still send or store a record that was read or received before now.
    ///
    /// A round of tombstone collection waits for all of them before this node sends its marker, the message that tells
    /// its peers that no older record follows (docs/internals/repair.md#garbage-collection).
    var tagsHoldingRecords: [UInt64] { OperationKind.allCases.flatMap { self.tagsHoldingRecords(of: $0) } }

    private func tagsHoldingRecords(of kind: OperationKind) -> [UInt64] {
        switch kind {
        case .put: return self.puts.tags
        // A round writes nothing back, but relies on an absent key not having been written and collected meanwhile.
        case .get: return self.gets.tags + self.readRounds.tags
        case .diskWork: return self.diskWork.tags
        case .heal: return self.heals.tags
        case .delivery: return self.handoff.deliveryTags
        // An exchange with another region is excluded, because it transfers no records.
        case .exchange: return self.exchanges.localTags
        case .served: return self.exchanges.servedTags
        case .lock: return self.locks.allTags
        case .transaction: return self.transactions.underWay.sorted()
        // Batches from other regions are counted in `tagsHoldingReceivedRecords`. They are only merged, never resent.
        case .region: return self.regions.fetches.map(\.tag)
        // These carry requests or answers for clients. None of them writes back a record that it has read.
        case .forward, .inspection, .explain, .list, .clear: return []
        }
    }

    /// The tags of the operations that hold a received record which the local disk may not have yet.
    ///
    /// A round of tombstone collection waits for all of them after it has received the marker of every peer.
    var tagsHoldingReceivedRecords: [UInt64] {
        OperationKind.allCases.flatMap { kind -> [UInt64] in
            switch kind {
            case .diskWork: self.diskWork.tags
            case .region: self.regions.inbox.tags
            // These pass a received record to the disk at once, or began after this node's own marker.
            case .put, .get, .forward, .heal, .delivery, .exchange, .served, .inspection, .explain, .list, .lock,
                .clear,
                .transaction:
                []
            }
        }
    }

    // MARK: - Ring changes

    /// Whether an operation still relies on owners that it chose under an earlier state of the ring.
    ///
    /// This node does not advance a ring change until this is false (docs/internals/ring.md).
    var usesEarlierRing: Bool { OperationKind.allCases.contains { self.usesEarlierRing($0) } }

    private func usesEarlierRing(_ kind: OperationKind) -> Bool {
        let generation = self.ringChange.generation
        switch kind {
        case .put: return self.puts.contains { $0.generation < generation }
        case .get:
            return self.gets.contains { $0.generation < generation }
                || self.readRounds.contains { $0.generation < generation }
        case .delivery: return self.handoff.usesRing(before: generation)
        // The lock of a transaction's read is skipped here, because the `.transaction` case accounts for it.
        case .lock:
            return self.locks.contains {
                $0.generation < generation && !$0.owners.isEmpty && $0.purpose.transaction == nil
            }
        case .transaction: return self.transactions.coordinated.values.contains { $0.generation != generation }
        // These write through a put, which chooses its owners when it begins.
        case .forward, .clear, .region: return false
        // These copy existing records between replicas, and acknowledge no write to a client.
        case .diskWork, .heal, .exchange, .served: return false
        // These write nothing.
        case .inspection, .explain, .list: return false
        }
    }

    // MARK: - The change log

    /// The tags of the client writes that may still add an entry to the change log. A region barrier waits for them.
    var tagsOfUnloggedWrites: [UInt64] {
        OperationKind.allCases.flatMap { kind -> [UInt64] in
            switch kind {
            case .put: self.puts.tags
            case .transaction: self.transactions.underWay.sorted()
            // These write through a put, which checks its bucket's home region when it begins.
            case .forward, .lock, .clear: []
            // Writes received from another region are not forwarded.
            case .region: []
            case .get, .diskWork, .heal, .delivery, .exchange, .served, .inspection, .explain, .list: []
            }
        }
    }

    /// Whether an operation may still add an entry to the change log. A leaving node's log is final only when this is
    /// false.
    var mayAppendToChangeLog: Bool {
        OperationKind.allCases.contains { kind in
            switch kind {
            case .put: self.puts.count > 0
            case .transaction: !self.transactions.underWay.isEmpty
            case .region: !self.regions.inbox.isEmpty
            // These write through a put, and a node that owns nothing forwards it to an owner.
            case .forward, .lock, .clear: false
            case .get, .diskWork, .heal, .delivery, .exchange, .served, .inspection, .explain, .list: false
            }
        }
    }

    // MARK: - Disk replies, deadlines and lost peers

    /// Passes a reply of the disk to the operation that asked for it.
    mutating func dispatchStorageReply(_ tag: UInt64, _ outcome: StorageOutcome) {
        switch OperationKind(tag: tag) {
        case .put:
            self.changeLog.noteUpdate()
            self.onLocalWrite(tag, outcome)
        case .get: self.onLocalRead(tag, outcome)
        case .diskWork: self.onDiskWork(tag, outcome)
        case .lock: self.onLockedRead(tag, outcome)
        // These reach the disk only through `DiskWork`.
        case .forward, .heal, .delivery, .exchange, .served, .inspection, .explain, .list, .clear, .transaction,
            .region, nil:
            break
        }
    }

    /// Ends every operation that is past its deadline.
    mutating func expireOperations() {
        for kind in OperationKind.expiryOrder {
            switch kind {
            case .put: self.expirePuts()
            case .get:
                self.expireGets()
                self.expireRounds()
            case .forward: self.expireForwards()
            case .lock: self.expireLocks()
            case .heal: self.expireHeals()
            case .delivery: self.handoff.expireDeliveries(&self)
            case .exchange: self.exchanges.expire(&self)
            case .explain: self.expireExplains()
            case .list:
                self.expireLists()
                self.queries.expire(&self)
            case .clear: self.expireClears()
            // `continueTransactions` and `continueRegions` handle these later in the same tick.
            case .transaction, .region: break
            // These wait only for the local disk, which answers every request.
            case .diskWork, .served, .inspection: break
            }
        }
    }

    /// Ends or redirects every operation that waits for `node`.
    mutating func giveUpOn(_ node: NodeID) {
        self.peers.latencies.forget(node)
        for kind in OperationKind.failureOrder {
            switch kind {
            case .put: self.failPuts(at: node)
            case .get:
                self.failGets(at: node)
                self.failRounds(with: node)
            case .list:
                self.failLists(at: node)
                self.queries.fail(at: node, &self)
            case .clear: self.failClears(at: node)
            case .transaction: self.failTransactions(at: node)
            case .lock: self.failLocks(at: node)
            case .forward: self.failForwards(to: node)
            case .heal: self.failHeals(at: node)
            case .delivery: self.handoff.failDeliveries(to: node, &self)
            case .exchange: self.exchanges.fail(with: node, &self)
            case .explain: self.failExplains(at: node)
            // A change feed notices the lost peer at the next tick, and a fetch is retried at its deadline.
            case .region: break
            // These wait only for the local disk.
            case .diskWork, .served, .inspection: break
            }
        }
    }
}
