import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// The state of a client that is reading the pages of a query.
struct SimQuery: Sendable {
    /// The request for the current page, as the client has meant it.
    var request: QueryRequest
    /// For each key, the writes that were acknowledged before the query began.
    let before: [[Acknowledged]]
    /// The keys that the query has returned so far.
    var shown: [ByteBuffer] = []
}

/// In the ordered workload, clients query ranges page by page, while other clients write to them.
extension SimWorld {
    /// The time allowed for the scrub to restore the index entries after the faults end.
    private static let restorationMost = TimeSpan.seconds(120)

    /// Makes one operation in four start a query, of one group or of several.
    func drawQuery(_ client: Int) -> ClientOperation? {
        guard self.plan.queries, self.listRandom.chance(1, in: 4) else { return nil }
        let names = self.workload.names
        let picked = (0..<3).map { _ in names[Int(self.listRandom.below(UInt64(names.count)))].key }
        let isOfGroup = self.listRandom.chance(2, in: 3)
        let isBounded = self.listRandom.chance(1, in: 3)
        var request = QueryRequest(
            IndexRange(
                keysOf: names[0].bucket, prefix: ByteBuffer(picked[0].readableBytesView.prefix(isOfGroup ? 3 : 0)),
                from: isBounded ? picked[1] : ByteBuffer(), to: isBounded ? picked[2] : nil,
                isReversed: self.listRandom.chance(1, in: 3)))
        request.limit = 1 + Int(self.listRandom.below(6))
        request.keysOnly = self.listRandom.chance(1, in: 5)
        request.reads = self.listRandom.chance(1, in: 5) ? .quorum : .standard
        return self.page(client, of: SimQuery(request: request, before: self.acknowledged))
    }

    private func page(_ client: Int, of query: SimQuery) -> ClientOperation {
        var request = query.request
        if self.options.plantedBug == .queryOneOwner { request.reads = .one }
        let node = Int(self.listRandom.below(UInt64(self.plan.machineCount)))
        var operation = ClientOperation(client: client, kind: .list, key: 0, request: .query(request), node: node)
        operation.query = query
        return operation
    }

    /// INV 42: checks one page of a query. Returns false if the query continues with a new operation.
    func take(_ page: QueryAnswer, _ operation: ClientOperation) throws(Violation) -> Bool {
        guard var query = operation.query, let client = operation.client else { return true }
        let range = query.request.range
        guard page.rows.count <= query.request.limit else {
            throw Violation("INV 42", "a page has \(page.rows.count) rows, but its limit is \(query.request.limit)")
        }
        for row in page.rows {
            guard range.contains(row.key), query.shown.last.map({ range.reaches($0, before: row.key) }) ?? true else {
                throw Violation("INV 42", "a query returned \(String(buffer: row.key)) out of order or out of range")
            }
            query.shown.append(row.key)
            try self.check(row, of: query, operation)
        }
        guard let last = page.last else {
            try self.checkCompleteness(of: query)
            return true
        }
        query.request.after = last
        self.operations.append(self.page(client, of: query))
        self.ask(self.operations.count - 1)
        return false
    }

    /// A row must be a valid result of a get from owners only.
    private func check(_ row: QueryAnswer.Row, of query: SimQuery, _ operation: ClientOperation) throws(Violation) {
        guard let key = self.workload.names.firstIndex(where: { $0.key == row.key }),
            !self.oracle.keys[key].entries.isEmpty
        else { throw Violation("INV 1b", "a query returned \(String(buffer: row.key)), which was never written") }
        guard !query.request.keysOnly else { return }
        let siblings = try Oracle.decoded(row.record, where: "a row of a query")
        guard !siblings.versions.isEmpty else {
            throw Violation("INV 42", "a query returned \(String(buffer: row.key)), which has no value")
        }
        let request = GetRequest(name: self.workload.names[key], reads: query.request.reads, primaryReads: .matching)
        var get = ClientOperation(
            client: operation.client, kind: .get, key: key, request: .get(request), node: operation.node)
        get.before = query.before[key]
        try self.check(siblings, get)
    }

    /// A finished query must have each key that a get would have had to find, unless a client has tried to delete it.
    private func checkCompleteness(of query: SimQuery) throws(Violation) {
        self.mark(query.request.range.groupTokens == nil ? .queriedAllGroups : .queriedOneGroup)
        for (key, name) in self.workload.names.enumerated()
        where query.request.range.contains(name.key) && !query.shown.contains(name.key) {
            let lostCopies = self.plan.isSloppy ? self.lostCopies(key) : 0
            let surviving = self.acknowledgedWrites(key).map(\.write)
            let due = query.before[key].first {
                self.meets($0, query.request.reads) && $0.writes > lostCopies && surviving.contains($0.write)
            }
            guard let due, !self.keysDeleted.contains(key) else { continue }
            throw Violation(
                "INV 42",
                "a query missed \(String(buffer: name.key)), whose write \(due.write) was acknowledged before it began")
        }
    }

    /// INV 43: within bounded time, every live record has its index entry.
    func awaitIndexEntries() throws(Violation) {
        let limit = self.queue.now.advanced(by: Self.restorationMost)
        try self.poll(until: limit, isDone: { self.firstMissingEntry() == nil })
        if let violation = self.firstMissingEntry() { throw violation }
    }

    private func firstMissingEntry() -> Violation? {
        let whole = IndexRange(
            keysOf: self.workload.names[0].bucket, prefix: ByteBuffer(), from: ByteBuffer(), to: nil, isReversed: false)
        for machine in self.members {
            let indexed = self.entries(in: whole, countMax: IndexPage.entriesMax, at: machine.index).map(\.position)
            for name in self.workload.names
            where !machine.disk.siblings(name).versions.isEmpty && !indexed.contains(name.key) {
                return Violation("INV 43", "node \(machine.index) has no index entry for \(String(buffer: name.key))")
            }
        }
        return nil
    }

    /// The first entries that the disk of a node has in a range.
    func entries(in range: IndexRange, countMax: Int, at index: Int) -> [IndexEntry] {
        self.nodes[index].disk.engine.entries(in: range, countMax: countMax).entries
    }
}
