import GyreBase
import GyreMessages

/// Writes this coordinator has seen, so that a client's retry is answered and not done again (invariant 11).
///
/// Bounded by age, and by count but for what ended just now: other nodes ask again within that time. A retry that comes later is a new
/// write. A value inside the node.
struct RequestLog {
    /// What is known of one write.
    enum Entry {
        /// Still under way, under this tag.
        case running(tag: UInt64)
        /// Another owner is coordinating it for this node.
        case delegated
        /// Over, with this answer.
        case finished(ClientResponse)
    }

    private let entriesMax: Int
    private let age: TimeSpan
    private let ageLeast: TimeSpan
    private var entries: [RequestID: Entry] = [:]
    /// Finished requests in the order they ended: a ring buffer of `entriesMax` places.
    private var finished: [(id: RequestID, at: Instant)] = []
    private var oldest = 0
    /// A client that sends nothing twice, so that nothing of it is kept.
    var exempt: UInt64?

    init(entriesMax: Int, age: TimeSpan, ageLeast: TimeSpan) {
        self.entriesMax = entriesMax
        self.age = age
        self.ageLeast = ageLeast
    }

    /// What is known of `id`, unless it ended too long ago.
    subscript(_ id: RequestID) -> Entry? { id.client == self.exempt ? nil : self.entries[id] }

    /// `id` has begun under `tag`.
    mutating func begin(_ id: RequestID, tag: UInt64) {
        if id.client != self.exempt { self.entries[id] = .running(tag: tag) }
    }

    /// `id` was sent to another owner.
    mutating func delegate(_ id: RequestID) {
        if id.client != self.exempt { self.entries[id] = .delegated }
    }

    /// Records the outcome of a delegated write. A write that had no effect may be tried again.
    mutating func endDelegation(of id: RequestID, _ response: ClientResponse, at now: Instant) {
        guard case .delegated? = self.entries[id] else { return }
        if case .failed(let failure) = response, !failure.mayHaveEffect { return self.forget(id) }
        self.finish(id, response, at: now)
    }

    /// `id` had no effect; a retry may try again.
    mutating func forget(_ id: RequestID) { self.entries[id] = nil }

    /// `id` ended with `response`; when all places are taken, those that ended more than `ageLeast` ago give up theirs.
    mutating func finish(_ id: RequestID, _ response: ClientResponse, at now: Instant) {
        guard id.client != self.exempt else { return }
        self.entries[id] = .finished(response)
        while self.finished.count - self.oldest >= self.entriesMax,
            now.since(self.finished[self.oldest].at) > self.ageLeast
        {
            self.dropOldest()
        }
        self.finished.append((id, now))
        self.compact()
    }

    /// Drops what ended more than `age` ago.
    mutating func expire(at now: Instant) {
        while self.oldest < self.finished.count, now.since(self.finished[self.oldest].at) > self.age {
            self.dropOldest()
        }
        self.compact()
    }

    private mutating func dropOldest() {
        self.entries[self.finished[self.oldest].id] = nil
        self.oldest += 1
    }

    private mutating func compact() {
        guard self.oldest > self.entriesMax else { return }
        self.finished.removeFirst(self.oldest)
        self.oldest = 0
    }
}
