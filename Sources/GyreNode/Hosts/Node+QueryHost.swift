import GyreBase
import GyreMessages

extension Node: QueryHost {
    var spareOperations: Int { self.options.inFlightMax / 2 - self.inFlight }

    mutating func ask(_ node: NodeID, _ question: IndexQuestion, tag: UInt64) {
        guard node == self.me else { return self.send(node, .scanIndex(tag: tag, question)) }
        self.serve(IndexScan(question: question, node: node, tag: tag))
    }

    mutating func read(_ gets: [(place: Int, request: GetRequest)], for tag: UInt64, timeout: TimeSpan) {
        for (place, get) in gets { self.coordinate(.get(get), get.name, .query(tag, place: place), timeout: timeout) }
        self.sendOpenRounds()
    }

    mutating func resumeQueryLater(_ tag: UInt64) { self.readyQueries.append(tag) }
}

extension Node {
    /// Admits a page of a query, or refuses it with a reason.
    mutating func startQuery(_ request: QueryRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        if self.isNoMember { return self.answer(target, .failed(.notMember)) }
        if let failure = request.objection ?? self.refusal(of: request.range) {
            return self.answer(target, .failed(failure))
        }
        guard let needed = self.needed(by: .query(request))?.all.most else {
            return self.answer(target, .failed(self.invalidQuorum))
        }
        guard self.inFlight < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return self.answer(target, .failed(.overloaded))
        }
        let operation = QueryOperation(
            request, for: target, needed: needed, from: self.now.instant, until: self.deadline(after: timeout))
        self.queries.start(operation, &self)
    }

    private mutating func refusal(of range: IndexRange) -> Failure? {
        if range.termIndex != nil, let failure = self.refusalOfTerms(in: range.bucket) { return failure }
        return OrderedBucket.isName(range.bucket) ? self.refusalOfOrderedBuckets() : nil
    }

    mutating func resumeQueries() {
        let tags = self.readyQueries
        self.readyQueries = []
        for tag in tags { self.queries.resume(tag, &self) }
    }
}
