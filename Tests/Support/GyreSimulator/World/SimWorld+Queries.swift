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
    /// The positions of the rows that the query has returned so far.
    var shown: [ByteBuffer] = []
}

/// The terms of the simulated values. Each has one that all values of its key share, and one that changes with each write.
enum SimTerms {
    static let index: IndexName = {
        guard let name = try? IndexName("n_int".utf8) else { preconditionFailure("the index name is invalid") }
        return name
    }()

    static func lasting(of key: Int) -> ByteBuffer { ByteBuffer(string: String(key % 7 * 2 - 6)) }

    static func metadata(key: Int, write: UInt64) -> VersionMetadata {
        do {
            var terms = IndexTerms()
            try terms.add(Self.lasting(of: key), to: Self.index)
            try terms.add(ByteBuffer(string: String(Int(write % 6) * 2 - 5)), to: Self.index)
            return try VersionMetadata(contentType: ByteBuffer(), fields: terms.fields)
        } catch { preconditionFailure("the terms are invalid: \(error)") }
    }

    /// The range of the terms from `from` to `to`.
    static func range(in bucket: ByteBuffer, from: Int, to: Int, isReversed: Bool) -> IndexRange {
        var range = IndexRange(
            bucket: bucket, termIndex: Self.index, lower: ByteBuffer(), upper: nil, isReversed: isReversed)
        try? range.narrow(fromTerm: ByteBuffer(string: String(from)), to: ByteBuffer(string: String(to)))
        return range
    }

    static func terms(of siblings: Siblings) -> [ByteBuffer] {
        siblings.versions.flatMap { IndexTerms($0.metadata).indexes.flatMap(\.terms) }
    }
}

/// In the ordered workload, clients query ranges page by page, while other clients write to them.
extension SimWorld {
    /// The time allowed for the scrub to restore the index entries after the faults end.
    private static let restorationMost = TimeSpan.seconds(120)

    /// Makes one operation in four start a query: of terms, of one group, or of several groups.
    func drawQuery(_ client: Int) -> ClientOperation? {
        guard self.plan.queries, self.listRandom.chance(1, in: 4) else { return nil }
        var request = QueryRequest(self.drawRange())
        request.limit = 1 + Int(self.listRandom.below(6))
        request.keysOnly = self.listRandom.chance(1, in: 5)
        request.reads = self.listRandom.chance(1, in: 5) ? .quorum : .standard
        return self.page(client, of: SimQuery(request: request, before: self.acknowledged))
    }

    private func drawRange() -> IndexRange {
        let names = self.workload.names
        let isReversed = self.listRandom.chance(1, in: 3)
        guard names[0].isOrdered, self.listRandom.chance(1, in: 2) else {
            let from = Int(self.listRandom.within(-7...6))
            return SimTerms.range(
                in: names[0].bucket, from: from, to: from + Int(self.listRandom.below(4)), isReversed: isReversed)
        }
        let picked = (0..<3).map { _ in names[Int(self.listRandom.below(UInt64(names.count)))].key }
        let isOfGroup = self.listRandom.chance(2, in: 3)
        let isBounded = self.listRandom.chance(1, in: 3)
        return IndexRange(
            keysOf: names[0].bucket, prefix: ByteBuffer(picked[0].readableBytesView.prefix(isOfGroup ? 3 : 0)),
            from: isBounded ? picked[1] : ByteBuffer(), to: isBounded ? picked[2] : nil, isReversed: isReversed)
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
            try self.check(row, of: query, operation)
            let position = range.position(of: row.key, term: row.term)
            guard range.contains(position), query.shown.last.map({ range.reaches($0, before: position) }) ?? true else {
                throw Violation("INV 42", "a query returned \(String(buffer: row.key)) out of order or out of range")
            }
            query.shown.append(position)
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
        guard query.request.range.termIndex == nil || SimTerms.terms(of: siblings).contains(row.term) else {
            throw Violation("INV 42", "a query returned \(String(buffer: row.key)) for a term that it does not have")
        }
        let request = GetRequest(name: self.workload.names[key], reads: query.request.reads, primaryReads: .matching)
        var get = ClientOperation(
            client: operation.client, kind: .get, key: key, request: .get(request), node: operation.node)
        get.before = query.before[key]
        try self.check(siblings, get)
    }

    /// A finished query must have each key that a get would have had to find, unless a client has tried to delete it.
    private func checkCompleteness(of query: SimQuery) throws(Violation) {
        let range = query.request.range
        self.mark(
            range.termIndex != nil ? .queriedTerms : range.groupTokens == nil ? .queriedAllGroups : .queriedOneGroup)
        for (key, name) in self.workload.names.enumerated() {
            let position = range.position(of: name.key, term: SimTerms.lasting(of: key))
            guard range.contains(position), !query.shown.contains(position) else { continue }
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

    /// INV 43: within bounded time, every live record has its index entries.
    func awaitIndexEntries() throws(Violation) {
        let limit = self.queue.now.advanced(by: Self.restorationMost)
        try self.poll(until: limit, isDone: { self.firstMissingEntry() == nil })
        if let violation = self.firstMissingEntry() { throw violation }
    }

    private func firstMissingEntry() -> Violation? {
        let bucket = self.workload.names[0].bucket
        var ranges = [SimTerms.range(in: bucket, from: .min, to: .max, isReversed: false)]
        if self.workload.names[0].isOrdered {
            ranges.append(
                IndexRange(keysOf: bucket, prefix: ByteBuffer(), from: ByteBuffer(), to: nil, isReversed: false))
        }
        for machine in self.members {
            for range in ranges {
                let indexed = Set(self.entries(in: range, countMax: .max, at: machine.index).map(\.position))
                let missing = self.workload.names.first { name in
                    SimTerms.terms(of: machine.disk.siblings(name)).contains {
                        !indexed.contains(range.position(of: name.key, term: $0))
                    }
                }
                guard let missing else { continue }
                return Violation(
                    "INV 43", "node \(machine.index) lacks an index entry of \(String(buffer: missing.key))")
            }
        }
        return nil
    }

    /// The first entries that the disk of a node has in a range.
    func entries(in range: IndexRange, countMax: Int, at index: Int) -> [IndexEntry] {
        self.nodes[index].disk.engine.entries(in: range, countMax: countMax).entries
    }
}
