import GyreBase
import GyreMessages

/// The recent writes of this coordinator, kept so that a retry is answered without being applied again.
///
/// The log is limited by age and by count. Entries younger than `ageLeast` are exempt from the count limit, because
/// other nodes resend writes within that time. A retry that arrives after its entry was dropped is a new write.
struct RequestLog {
    /// The state of one write.
    enum Entry {
        /// The write is in flight under this tag.
        case running(tag: UInt64)
        /// Another owner is coordinating the write for this node.
        case delegated
        /// The write has ended with this response.
        case finished(ClientResponse)
    }

    private let entriesMax: Int
    private let age: TimeSpan
    private let ageLeast: TimeSpan
    private var entries: [RequestID: Entry] = [:]
    /// The finished requests in the order in which they ended. Those before the index `oldest` have been dropped.
    private var finished: [(id: RequestID, at: Instant)] = []
    private var oldest = 0
    /// The ID of a client that never repeats a request. Its writes are not logged.
    var exempt: UInt64?

    init(entriesMax: Int, age: TimeSpan, ageLeast: TimeSpan) {
        self.entriesMax = entriesMax
        self.age = age
        self.ageLeast = ageLeast
    }

    /// The state of the write `id`, or nil if it is unknown or ended too long ago.
    subscript(_ id: RequestID) -> Entry? { id.client == self.exempt ? nil : self.entries[id] }

    /// Records that the write `id` has begun under `tag`.
    mutating func begin(_ id: RequestID, tag: UInt64) {
        if id.client != self.exempt { self.entries[id] = .running(tag: tag) }
    }

    /// Records that the write `id` was delegated to another owner.
    mutating func delegate(_ id: RequestID) {
        if id.client != self.exempt { self.entries[id] = .delegated }
    }

    /// Records the outcome of a delegated write. A write that had no effect may be tried again.
    mutating func endDelegation(of id: RequestID, _ response: ClientResponse, at now: Instant) {
        guard case .delegated? = self.entries[id] else { return }
        if case .failed(let failure) = response, !failure.mayHaveEffect { return self.forget(id) }
        self.finish(id, response, at: now)
    }

    /// Removes a write that had no effect, so that a retry executes it again.
    mutating func forget(_ id: RequestID) { self.entries[id] = nil }

    /// Records the response to the write `id`. If the log is full, entries older than `ageLeast` are dropped.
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

    /// Drops the writes that ended more than `age` ago.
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
