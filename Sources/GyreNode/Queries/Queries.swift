import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import NIOCore

/// What the coordinator of queries needs from its node.
protocol QueryHost: NodeContext, ~Copyable {
    var ringGeneration: UInt64 { get }
    /// How many more gets the node can begin for queries without crowding out other requests.
    var spareOperations: Int { get }
    /// Whether equal records on R owners settle a get.
    var mayReadInRounds: Bool { mutating get }

    /// Whether other nodes have acknowledged writes for `node`.
    func isCatchingUp(_ node: NodeID) -> Bool
    /// Whether `node` has lately answered as fast as the others.
    func respondsPromptly(_ node: NodeID) -> Bool
    /// Asks a node, which may be this one, for entries. Its answer goes to `Queries.onAnswer`.
    mutating func ask(_ node: NodeID, _ question: IndexQuestion, tag: UInt64)
    /// The response to a get whose R owners have this record; nil if the get must run, because the value has expired.
    mutating func responseIfCurrent(_ record: ByteBuffer, in bucket: @autoclosure () -> ByteBuffer) -> ClientResponse?
    /// Begins ordinary gets. Their responses go to `Queries.onRead`.
    mutating func read(_ gets: [(place: Int, request: GetRequest)], for tag: UInt64, timeout: TimeSpan)
    /// Makes the node call `Queries.resume` at the end of the step.
    mutating func resumeQueryLater(_ tag: UInt64)
}

/// Coordinates queries (docs/internals/queries.md).
///
/// A page alternates between two steps. The owners' indexes give candidates, and a quorum read of each decides whether
/// it is a row. That is an ordinary get, unless the entries agree on a copy of the record. Answers are only recorded
/// when they arrive. The page continues at the end of the node's step, so that the code of gets is never reentered.
final class Queries<Host: QueryHost & ~Copyable> {
    /// The maximum number of gets that one page has in flight.
    private static var readsMax: Int { 256 }

    private var operations: SlotTable<QueryOperation>
    /// The sum of `reservedBytes` over all operations.
    private var reservedBytes = 0
    /// The tags of the pages that wait for memory, oldest first.
    private var awaitingMemory: [UInt64] = []

    /// Queries share their kind of tag with listings, so `incarnation` must differ from that of the listings.
    init(incarnation: UInt64) { self.operations = SlotTable(kind: .list, incarnation: incarnation) }

    var count: Int { self.operations.count }

    func isInFlight(_ tag: UInt64) -> Bool { self.operations.index(of: tag) != nil }

    func checkInvariants() throws(InvariantViolation) {
        var bytes = 0
        self.operations.visit { bytes += $0.reservedBytes }
        try requireTotal("memory of queries", self.reservedBytes, recounted: bytes)
    }

    /// Begins a page of an admitted query.
    func start(_ operation: QueryOperation, _ host: inout Host) {
        operation.hasMoreEntries = !operation.request.rest.isEmpty
        self.advance(self.operations.insert(operation), &host)
    }

    // MARK: - Answers

    /// Records an owner's entries.
    func onAnswer(_ answer: IndexAnswer, from node: NodeID, _ tag: UInt64, _ host: inout Host) {
        guard let operation = self.operation(tag), case .scanning(var round) = operation.phase,
            round.awaited.contains(node)
        else { return }
        let isSound = node == host.me || answer.page.answers(round.question)
        if !isSound { host.counters.malformedMessages += 1 }
        round.take(isSound ? answer : .refused, from: node, isCurrent: !host.isCatchingUp(node))
        operation.phase = .scanning(round)
        host.resumeQueryLater(tag)
    }

    /// Records the response to a get. Returns whether it was the last one, so that the page must be resumed.
    func onRead(_ response: ClientResponse, _ tag: UInt64, place: Int) -> Bool {
        guard let operation = self.operation(tag), case .reading(let unanswered) = operation.phase else { return false }
        operation.reads[place].response = response
        operation.phase = .reading(unanswered: unanswered - 1)
        return unanswered == 1
    }

    /// Stops waiting for a node that has become unreachable.
    func fail(at node: NodeID, _ host: inout Host) {
        for tag in self.operations.tags { self.onAnswer(.refused, from: node, tag, &host) }
    }

    /// Ends the pages that are past their deadline, and asks further owners for late scans. A get ends by itself.
    func expire(_ host: inout Host) {
        for tag in self.operations.tags {
            guard let operation = self.operation(tag) else { continue }
            guard host.now.instant >= operation.deadline else {
                if host.now.instant >= operation.scanIsLateAt { self.askSpareOwners(tag, isLate: true, &host) }
                continue
            }
            switch operation.phase {
            case .scanning(let round): self.end(tag, with: .failed(round.lateFailure), &host)
            case .awaitingMemory: self.end(tag, with: .failed(.overloaded), &host)
            case .reading: break
            }
        }
    }

    // MARK: - Steps

    /// Continues a page that has received answers or memory.
    func resume(_ tag: UInt64, _ host: inout Host) {
        guard let operation = self.operation(tag) else { return }
        switch operation.phase {
        case .scanning(let round):
            // An answer proves nothing about the owners in another ring.
            if round.generation != host.ringGeneration { return self.scan(tag, &host) }
            guard round.isComplete(isCurrent: { !host.isCatchingUp($0) }) else {
                if let failure = round.failure { return self.end(tag, with: .failed(failure), &host) }
                return self.askSpareOwners(tag, isLate: false, &host)
            }
            var union = round.union
            if !host.mayReadInRounds { union.dropRecords(keepsDigests: false) }
            operation.candidates = union.entries[...]
            operation.hasMoreEntries = union.isCutOff
        case .reading(let unanswered):
            guard unanswered == 0, !self.readsLargeCollectionsAgain(operation, tag, &host) else { return }
            if let failure = operation.takeRows(at: host.now.wall) {
                return self.end(tag, with: .failed(failure), &host)
            }
            self.reserve(operation.rowBytes, for: operation, &host)
        case .awaitingMemory: break
        }
        self.advance(tag, &host)
    }

    /// Ends the page, asks for more entries, or reads the next candidates.
    private func advance(_ tag: UInt64, _ host: inout Host) {
        guard let operation = self.operation(tag) else { return }
        let bucket = operation.request.range.bucket
        // The rows take the place of the memory that was reserved for the scan.
        self.reserve(operation.rowBytes, for: operation, &host)
        operation.takeCopies(bytesMax: host.options.queryBytesMax - self.reservedBytes, at: host.now.wall) {
            host.responseIfCurrent($0, in: bucket)
        }
        self.reserve(operation.rowBytes, for: operation, &host)
        if operation.isExhausted {
            return self.end(tag, with: .queried(QueryAnswer(rows: operation.page.rows, last: nil)), &host)
        }
        if operation.isFull(at: host.now.instant) { return self.end(tag, with: .queried(operation.page), &host) }
        if operation.candidates.isEmpty {
            let bytes = operation.scanBytes
            guard bytes == 0 || self.reservedBytes == 0 || self.reservedBytes + bytes <= host.options.queryBytesMax
            else { return self.endOrAwaitMemory(operation, tag, &host) }
            self.reserve(operation.rowBytes + bytes, for: operation, &host)
            return self.scan(tag, &host)
        }

        let bytes = operation.planReads(
            getsMax: max(1, min(Self.readsMax, host.spareOperations)),
            bytesMax: host.options.queryBytesMax - self.reservedBytes, mustTakeOne: self.reservedBytes == 0
        ) { host.responseIfCurrent($0, in: bucket) }
        if !operation.reads.isEmpty {
            self.reserve(operation.rowBytes + bytes, for: operation, &host)
            self.read(operation.reads.indices, of: operation, tag, &host)
        } else {
            self.endOrAwaitMemory(operation, tag, &host)
        }
    }

    /// Handles a page whose next step does not fit in memory. The page ends short if it has made progress.
    private func endOrAwaitMemory(_ operation: QueryOperation, _ tag: UInt64, _ host: inout Host) {
        guard operation.examined == 0 else { return self.end(tag, with: .queried(operation.page), &host) }
        operation.phase = .awaitingMemory
        self.awaitingMemory.append(tag)
    }

    private func scan(_ earlierTag: UInt64, _ host: inout Host) {
        guard let index = self.operations.index(of: earlierTag) else { return }
        // Each round has a new tag, so that a late answer to an earlier round is ignored.
        let operation = self.operations.remove(index)
        let tag = self.operations.insert(operation)
        var round = IndexRound(
            operation.nextQuestion, needed: operation.needed, ring: host.ring, generation: host.ringGeneration
        ) { host.isReachable($0) }
        if let failure = round.failure { return self.end(tag, with: .failed(failure), &host) }
        let nodes = round.firstToAsk(by: host.me) { host.respondsPromptly($0) && !host.isCatchingUp($0) }
        operation.phase = .scanning(round)
        operation.scanIsLateAt = host.now.instant.advanced(by: host.options.hedgeDelayLeast)
        self.ask(nodes, in: round, tag, &host)
    }

    private func askSpareOwners(_ tag: UInt64, isLate: Bool, _ host: inout Host) {
        guard let operation = self.operation(tag), case .scanning(var round) = operation.phase else { return }
        let nodes = round.nextToAsk(isLate: isLate)
        guard !nodes.isEmpty else { return }
        operation.phase = .scanning(round)
        self.ask(nodes, in: round, tag, &host)
    }

    private func ask(_ nodes: [NodeID], in round: IndexRound, _ tag: UInt64, _ host: inout Host) {
        for node in nodes { host.ask(node, round.question(for: node, among: nodes, by: host.me), tag: tag) }
    }

    private func read(_ places: some Sequence<Int>, of operation: QueryOperation, _ tag: UInt64, _ host: inout Host) {
        let gets = places.compactMap { place in operation.get(at: place).map { (place: place, request: $0) } }
        operation.phase = .reading(unanswered: gets.count)
        guard !gets.isEmpty else { return host.resumeQueryLater(tag) }
        host.read(gets, for: tag, timeout: operation.deadline.since(host.now.instant))
    }

    /// A plain get refuses a large collection, but a row needs only its type. Returns whether any get is repeated.
    private func readsLargeCollectionsAgain(_ operation: QueryOperation, _ tag: UInt64, _ host: inout Host) -> Bool {
        let places = operation.reads.indices.filter {
            guard case .failed(.longList)? = operation.reads[$0].response else { return false }
            return !operation.reads[$0].isOfHead
        }
        guard !places.isEmpty else { return false }
        for place in places { operation.reads[place].isOfHead = true }
        self.read(places, of: operation, tag, &host)
        return true
    }

    private func reserve(_ bytes: Int, for operation: QueryOperation, _ host: inout Host) {
        let change = bytes - operation.reservedBytes
        self.reservedBytes += change
        operation.reservedBytes = bytes
        guard change < 0 else { return }
        for tag in self.awaitingMemory { host.resumeQueryLater(tag) }
        self.awaitingMemory = []
    }

    private func end(_ tag: UInt64, with response: ClientResponse, _ host: inout Host) {
        guard let index = self.operations.index(of: tag) else { return }
        let operation = self.operations.remove(index)
        self.reserve(0, for: operation, &host)
        host.answer(operation.target, response)
    }

    private func operation(_ tag: UInt64) -> QueryOperation? {
        self.operations.index(of: tag).map { self.operations[$0] }
    }
}
