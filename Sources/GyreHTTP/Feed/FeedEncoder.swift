import Dispatch
import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import GyreServer
import NIOCore
import Synchronization

/// Reads and encodes the changes for all HTTP readers of a node, within a share of `--memory`. Sendable.
///
/// A record for which there is no room is dropped at once and read again later, so a waiting reader holds no memory.
///
/// Large records are encoded on a separate thread, because the threads of the HTTP handlers also answer `/healthz`.
final class FeedEncoder: Sendable {
    /// Identifies a change. Changes with equal identities have the same JSON.
    private struct Identity: Hashable {
        let name: ObjectName
        let recordHash: UInt64
        /// The second in which the record was read, or nil if it cannot have TTLs. TTLs are encoded as the remaining
        /// time, so the JSON depends on this value.
        let second: UInt64?

        init(_ change: KeyChange) {
            let canExpire = change.shown.versions.contains { $0.expiry != nil || $0.collectionKind == .hash }
            self.name = change.name
            self.recordHash = StableHash.xxh3(change.record)
            self.second = canExpire ? change.readAt / 1_000 : nil
        }
    }

    private struct Shared {
        weak var change: EncodedChange?
    }

    /// A record above this size is encoded on `queue`, and concurrent readers share the result.
    private static let inlineBytesMax = 4 << 10
    /// One concurrent read is allowed for every `bytesPerRead` bytes of `--memory`. The number is half the maximum size
    /// of a value.
    private static let bytesPerRead = 16 << 20
    /// How long a read waits for room before it fails as overloaded.
    private static let waitMax = Duration.seconds(30)

    private let nodeMemory: MemoryBudget
    /// The memory budget for events that readers have not received yet.
    private let events: MemoryBudget
    private let reads: AsyncSemaphore
    /// Large records are encoded on this separate thread, so that they do not delay other requests.
    private let queue = DispatchQueue(label: "gyre-feed")
    private let shared = Mutex<[Identity: Shared]>([:])

    init(memory: MemoryBudget) {
        self.nodeMemory = memory
        self.events = MemoryBudget(most: memory.most / 4)
        self.reads = AsyncSemaphore(count: min(256, max(4, memory.most / Self.bytesPerRead)))
    }

    /// Encodes the change that `fetch` returns. If the budget is full, a read-ahead is dropped, and any other read
    /// waits.
    func read(
        isAhead: Bool, _ fetch: () async throws(GyreError) -> KeyChange
    ) async throws(GyreError) -> FeedRead<EncodedChange> {
        let deadline = ContinuousClock.now + Self.waitMax
        while true {
            let read = try await self.readOnce(isAhead: isAhead, fetch)
            if isAhead || read.change != nil { return read }
            repeat {
                guard ContinuousClock.now < deadline, !Task.isCancelled else {
                    throw GyreError(Failure.overloaded, isRead: true)
                }
                // The next iteration checks for cancellation.
                try? await Task.sleep(for: .milliseconds(20))
            } while !self.hasRoom(for: read.bytes, isAhead: false)
        }
    }

    private func readOnce(
        isAhead: Bool, _ fetch: () async throws(GyreError) -> KeyChange
    ) async throws(GyreError) -> FeedRead<EncodedChange> {
        await self.reads.wait()
        defer { self.reads.signal() }
        let change = try await fetch()
        return FeedRead(change: self.encode(change, isAhead: isAhead), bytes: change.record.readableBytes)
    }

    private func encode(_ change: KeyChange, isAhead: Bool) -> EncodedChange? {
        let bytes = change.record.readableBytes
        let budgets = [self.events, self.nodeMemory]
        guard bytes > Self.inlineBytesMax else {
            return self.hasRoom(for: bytes, isAhead: isAhead)
                ? EncodedChange(change, on: nil, countingIn: budgets) : nil
        }
        if isAhead, bytes > FeedRead<EncodedChange>.readAheadBytes { return nil }
        let identity = Identity(change)
        return self.shared.withLock { shared -> EncodedChange? in
            if let known = shared[identity]?.change { return known }
            guard self.hasRoom(for: bytes, isAhead: isAhead) else { return nil }
            let encoded = EncodedChange(change, on: self.queue, countingIn: budgets)
            // Remove the entries of freed changes only when the table is full, so the amortized cost is constant.
            if shared.count == shared.capacity { shared = shared.filter { $0.value.change != nil } }
            shared[identity] = Shared(change: encoded)
            return encoded
        }
    }

    /// Whether the `events` budget admits a record of this size. Read-ahead may use only half of the budget. While at
    /// most half is in use, any other read is admitted regardless of its size.
    private func hasRoom(for bytes: Int, isAhead: Bool) -> Bool {
        let used = self.events.used
        if isAhead { return used + bytes <= self.events.most / 2 }
        return bytes <= MemoryBudget.shortAnswerBytes || used <= self.events.most / 2 || bytes <= self.events.left
    }
}
