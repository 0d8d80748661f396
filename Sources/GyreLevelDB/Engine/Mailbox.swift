import Glibc
import GyreBase
import GyreStorage

/// The request queue of a storage thread, which is called the consumer here.
///
/// Two kinds of request wait in separate lanes and are delivered in batches (pieces), after all other queued requests:
///
/// - Background requests. Anti-entropy submits hundreds of records at once, which would delay a client's write by 20 ms
///   instead of 3 ms.
/// - Large writes. Another thread takes these first, prepares them and hands them back.
///
/// Writes to one object keep their order, and a background request follows all writes that were queued before it.
///
/// `@unchecked Sendable`: all mutable properties are accessed only with the mutex held.
final class Mailbox: @unchecked Sendable {
    /// The reason for which `take` returned.
    enum Wake: Equatable {
        /// There are requests.
        case requests
        /// The deadline passed without any requests.
        case deadline
        /// The mailbox is closed and drained.
        case closed
    }

    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    /// The thread for large writes waits on this condition.
    private let largeCondition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    private var waiting: [StorageRequest] = []
    private var background = Lane()
    private var large = Lane()
    /// The number of writes to each object that have entered the large lane and that `take` has not returned yet.
    private var largeNames: [ObjectName: Int] = [:]
    /// The piece of large writes that was passed to `handBack`, and the results of preparing them.
    private var piece: [StorageRequest] = []
    private var prepared: [Int: PreparedWrite] = [:]
    /// The number of large writes that `take` has returned, and the number that the consumer has finished.
    private var largePassed = 0
    private var largeServed = 0
    /// The number of small writes that `take` has returned since `takeLarge`, and when it last returned one.
    private var smallCount = 0
    private var smallMoved: Int64 = 0
    /// Large writes are throttled for this many nanoseconds after a small write. Otherwise they run at full disk speed.
    private static let sharedFor: Int64 = 100_000_000
    /// The prepared result for the first of the consumer's `PostponedWrites`.
    private var longWrite: LongWrite?
    /// Whether the consumer has postponed a background request. If so, it takes more background requests only if they
    /// include a merge, because a read that holds a lock may be waiting for that merge.
    private var hasPostponedBackground = false
    private var isAbandoned = false
    private var isClosed = false
    /// The number of requests at which the consumer must be woken, or nil while it is awake.
    private var wakesAt: Int?

    init() {
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_mutex_init(self.mutex, nil)
        pthread_cond_init(self.condition, &attributes)
        pthread_cond_init(self.largeCondition, &attributes)
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(self.condition)
        pthread_cond_destroy(self.largeCondition)
        pthread_mutex_destroy(self.mutex)
        self.condition.deallocate()
        self.largeCondition.deallocate()
        self.mutex.deallocate()
    }

    /// Appends the reads among `requests` if `reads` is true, and otherwise the writes. Returns false if the mailbox is
    /// closed.
    func append(_ requests: [StorageRequest], reads: Bool) -> Bool {
        let isPlain = requests.arePlain(reads: reads)
        pthread_mutex_lock(self.mutex)
        if self.isClosed {
            pthread_mutex_unlock(self.mutex)
            return false
        }
        if isPlain, self.largeNames.isEmpty {
            // The queue is usually empty, which avoids a copy.
            if self.waiting.isEmpty { self.waiting = requests } else { self.waiting += requests }
        } else {
            for request in requests where request.isRead == reads { self.sort(request) }
        }
        let wakes = self.wakesAt.map { self.count >= $0 } ?? false
        if wakes { self.wakesAt = nil }
        pthread_mutex_unlock(self.mutex)
        // Signaling costs a system call, and a consumer that is awake checks the queue again anyway.
        if wakes { pthread_cond_signal(self.condition) }
        return true
    }

    /// Moves all ordinary requests and one piece of background requests into `requests`, which must be empty. If
    /// nothing is queued, it waits until `deadline` (monotonic nanoseconds), or indefinitely if that is nil.
    ///
    /// To form larger batches, it also waits until `earliest` or until `enough` requests are queued. All background
    /// requests together count as one. `onPrepared` receives the prepared writes, keyed by their index in `requests`.
    ///
    /// While the consumer has `postponed` requests, a `LongWrite` also wakes it, and it is not told that the mailbox is
    /// closed.
    func take(
        into requests: inout [StorageRequest], notBefore earliest: Int64 = 0, unless enough: Int = .max,
        until deadline: Int64?, postponed: PostponedWrites = PostponedWrites(),
        onPrepared: ([Int: PreparedWrite]) -> Void = { _ in }
    ) -> Wake {
        precondition(requests.isEmpty, "\(requests.count) requests not served yet")
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        if self.largeServed < self.largePassed {
            self.largeServed = self.largePassed
            pthread_cond_signal(self.largeCondition)
        }
        self.hasPostponedBackground = postponed.hasBackground
        var isLate = false
        while self.count == 0 {
            let isDrained = self.largeNames.isEmpty && postponed.requests.isEmpty
            if self.isClosed, isDrained || self.isAbandoned { return .closed }
            if isLate { return .deadline }
            isLate = self.wait(for: 1, until: deadline)
        }
        // Do not delay a transaction record if there are few clients. The other clients are probably waiting for the
        // transaction's locks, so the batch would not grow.
        var enough = if enough <= 3, case .transactions? = self.waiting.first { 0 } else { enough }
        // Merges of the kind `MergeKind.prepared` need no fsync, so batching them gains nothing.
        if self.waiting.arePreparedMerges(in: self.waiting.indices) { enough = 0 }
        while self.count < enough, self.piece.isEmpty, Self.clock < earliest { self.wait(for: enough, until: earliest) }
        swap(&self.waiting, &requests)
        // Only writes to objects count. The node's internal requests arrive constantly, and no client waits for them.
        if requests.contains(where: { $0.written != nil }) {
            (self.smallMoved, self.smallCount) = (Self.clock, self.smallCount &+ requests.count)
        }
        if !self.piece.isEmpty {
            let first = requests.count
            onPrepared(Dictionary(uniqueKeysWithValues: self.prepared.map { (first + $0, $1) }))
            self.movePiece(into: &requests)
        }
        if self.hasBackgroundPiece {
            self.background.movePiece(into: &requests, weightMax: StorageRequest.pieceMax, passed: self.largePassed) {
                $0.weight
            }
        }
        return .requests
    }

    /// The number of requests that can be taken, counting all background requests as one. The mutex must be held.
    private var count: Int {
        self.waiting.count + self.piece.count + (self.hasBackgroundPiece ? 1 : 0) + (self.longWrite == nil ? 0 : 1)
    }

    /// Whether a piece of background requests can be taken. The mutex must be held.
    private var hasBackgroundPiece: Bool {
        self.hasPostponedBackground
            ? self.background.hasMerge(passed: self.largePassed) : self.background.hasPiece(passed: self.largePassed)
    }

    // MARK: - Long writes

    /// Delivers the result of preparing the consumer's first postponed request, and wakes the consumer.
    func handBack(_ write: LongWrite) {
        pthread_mutex_lock(self.mutex)
        self.longWrite = write
        pthread_mutex_unlock(self.mutex)
        pthread_cond_signal(self.condition)
    }

    /// Removes and returns the `LongWrite` that was passed to `handBack`. Returns nil while it is still being prepared.
    func takeLongWrite() -> LongWrite? {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        return self.longWrite.take()
    }

    // MARK: - Large writes

    /// Waits for the next piece of large writes. The piece is small if it shares the disk with small writes
    /// (`isShared`). Returns nil if no more pieces will come.
    func takeLarge() -> (requests: [StorageRequest], isShared: Bool)? {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        while self.large.isEmpty, !self.isClosed { pthread_cond_wait(self.largeCondition, self.mutex) }
        guard !self.large.isEmpty, !self.isAbandoned else { return nil }
        let isShared = Self.clock - self.smallMoved < Self.sharedFor
        var requests: [StorageRequest] = []
        self.large.movePiece(
            into: &requests, weightMax: isShared ? StorageRequest.largePieceBytes : CommitWriter.commitBytesMax
        ) { $0.writtenBytes }
        self.smallCount = 0
        return (requests, isShared)
    }

    /// Makes the last piece from `takeLarge` available to `take`, together with its prepared writes.
    func handBack(_ requests: [StorageRequest], _ prepared: [Int: PreparedWrite]) {
        pthread_mutex_lock(self.mutex)
        (self.piece, self.prepared) = (requests, prepared)
        pthread_mutex_unlock(self.mutex)
        pthread_cond_signal(self.condition)
    }

    /// Waits until the consumer has finished the piece that was handed back. Returns the number of small writes taken
    /// since `takeLarge`, or nil if the mailbox was abandoned.
    func awaitServed() -> Int? {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        while self.largeServed < self.large.taken, !self.isAbandoned {
            pthread_cond_wait(self.largeCondition, self.mutex)
        }
        return self.isAbandoned ? nil : self.smallCount
    }

    private func sort(_ request: StorageRequest) {
        if request.isBackground { return self.background.append(request, after: self.large.appended) }
        let name = request.written
        let isLarge = request.writtenBytes >= StorageRequest.largeBytes
        guard let name, isLarge || self.largeNames[name] != nil else { return self.waiting.append(request) }
        self.largeNames[name, default: 0] += 1
        self.large.append(request)
        pthread_cond_signal(self.largeCondition)
    }

    private func movePiece(into requests: inout [StorageRequest]) {
        // Also take the small writes queued behind this piece. Otherwise writes to a busy object would use the large
        // lane forever.
        self.large.movePiece(into: &self.piece, weightMax: 0) { $0.writtenBytes < StorageRequest.largeBytes ? 0 : nil }
        for request in self.piece {
            guard let name = request.written, let count = self.largeNames[name] else { continue }
            self.largeNames[name] = count > 1 ? count - 1 : nil
        }
        requests += self.piece
        self.largePassed += self.piece.count
        (self.piece, self.prepared) = ([], [:])
    }

    // MARK: - Waiting

    /// Releases the mutex and waits until `count` requests are queued, the mailbox is closed or `moment` is reached.
    /// Spurious wakeups are possible. Returns true on timeout.
    @discardableResult
    private func wait(for count: Int, until moment: Int64? = nil) -> Bool {
        self.wakesAt = count
        defer { self.wakesAt = nil }
        guard let moment else {
            pthread_cond_wait(self.condition, self.mutex)
            return false
        }
        var time = timespec(tv_sec: Int(moment / 1_000_000_000), tv_nsec: Int(moment % 1_000_000_000))
        return pthread_cond_timedwait(self.condition, self.mutex, &time) == ETIMEDOUT
    }

    /// Refuses further requests. Queued requests can still be taken. Pass `abandoned` after a failure, so that the
    /// consumer and the thread for large writes stop waiting for each other.
    func close(abandoned: Bool = false) {
        pthread_mutex_lock(self.mutex)
        self.isClosed = true
        if abandoned { self.isAbandoned = true }
        pthread_mutex_unlock(self.mutex)
        pthread_cond_signal(self.condition)
        pthread_cond_signal(self.largeCondition)
    }

    /// The monotonic clock in nanoseconds, on which deadlines are measured.
    static var clock: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
