package import GyreBase

/// Records requests on keys with a TTL (*leases*), and adds each expiry as an operation. `HistoryChecker` then rejects
/// a history in which a key expires early, outlives its TTL, or returns after a client has seen that it expired.
package struct LeaseHistory: Sendable {
    private struct Entry {
        let request: LeaseRequest
        var operation: HistoryOperation

        /// The latest moment at which a node can have run the request. Nil if it may still run at any time.
        var ranBy: Instant? { self.operation.outcome == .unknown(isFenced: false) ? nil : self.operation.ended }

        /// Whether the request found that the key did not exist, and did not create it.
        var foundNothing: Bool {
            if case .acquire = self.request.kind { return false }
            return self.operation.results == [.null] || self.operation.results == [.integer(0)]
        }

        /// Whether the result or the effect of the request may depend on the key being present.
        var mayHaveFoundKey: Bool {
            switch (self.request.kind, self.operation.outcome) {
            case (.acquire, let outcome): outcome == .completed([.null])
            case (.renew, .unknown): true
            case (_, .completed): !self.foundNothing
            default: false
            }
        }

        /// The TTL that the request has set, or may have set.
        var timeToLive: TimeSpan? {
            self.operation.outcome == .failed || self.operation.results == [.null] ? nil : self.request.timeToLive
        }
    }

    private let clockError: TimeSpan
    private var entries: [Entry] = []

    /// `clockError` is the maximum difference in cluster time between two nodes.
    package init(clockError: TimeSpan) { self.clockError = clockError }

    /// Adds a request that is about to be sent, and returns its index. Its outcome is unknown until it ends.
    package mutating func begin(_ request: LeaseRequest, by client: String, at now: Instant) -> Int {
        let operation = HistoryOperation(
            client: "\(client) (\(request.words.joined(separator: " ")))", commands: [request.command], began: now,
            ended: now, outcome: .unknown(isFenced: false))
        self.entries.append(Entry(request: request, operation: operation))
        return self.entries.count - 1
    }

    /// Records the outcome of a request. For a completed request, pass the server's reply to `LeaseRequest.words`.
    package mutating func end(_ index: Int, _ outcome: HistoryOperation.Outcome, at now: Instant) {
        var outcome = outcome
        if case .completed(let replies) = outcome {
            outcome = .completed(replies.map(self.entries[index].request.result))
        }
        self.entries[index].operation.outcome = outcome
        self.entries[index].operation.ended = now
    }

    /// The number of leases that were granted.
    package var acquiredCount: Int {
        self.entries.count { entry in
            if case .acquire = entry.request.kind { entry.operation.results == [.ok] } else { false }
        }
    }

    /// The history to pass to `HistoryChecker`.
    package var operations: [HistoryOperation] {
        let byKey = Dictionary(grouping: self.entries, by: \.request.key)
        let decided = self.entries.filter { !self.isAtMomentOfExpiry($0, among: byKey[$0.request.key] ?? []) }
        return decided.map(\.operation) + self.entries.compactMap(self.expiry)
    }

    private func expiry(of entry: Entry) -> HistoryOperation? {
        guard let span = entry.timeToLive else { return nil }
        return HistoryOperation(
            client: "expiry", commands: [HistoryCommand(entry.request.key, .expire(entry.request.id))],
            began: entry.operation.began.advanced(by: span + -self.clockError),
            ended: entry.operation.ended.advanced(by: span + self.clockError),
            outcome: entry.operation.results == nil ? .unknown(isFenced: false) : .completed([.ok]))
    }

    /// Whether a request may have found the key expired while a node with a slower clock still used it. Linearizability
    /// is not guaranteed at the exact moment of expiry, so such a reply proves nothing.
    private func isAtMomentOfExpiry(_ entry: Entry, among others: [Entry]) -> Bool {
        guard entry.foundNothing else { return false }
        func overlaps(_ other: Entry, shiftedBy span: TimeSpan) -> Bool {
            guard other.operation.began.advanced(by: span + -self.clockError) <= entry.operation.ended else {
                return false
            }
            return other.ranBy.map { $0.advanced(by: span + self.clockError) >= entry.operation.began } ?? true
        }
        return others.contains { $0.mayHaveFoundKey && overlaps($0, shiftedBy: .zero) }
            && others.contains { other in other.timeToLive.map { overlaps(other, shiftedBy: $0) } ?? false }
    }
}
