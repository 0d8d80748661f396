import Glibc
import GyreBase
import GyreStorage

/// Requests on their way to a storage thread: a queue with one lock.
///
/// Two kinds wait apart and come in pieces, behind all that else is queued. Background requests: a comparison brings hundreds of records at
/// once, and a client's write should wait for three milliseconds of them and not for twenty. And large writes: another thread
/// takes them first, and hands them back prepared. What is written to one object keeps its order, and a background request comes after all writes that were
/// there before it.
///
/// `@unchecked Sendable`: everything below the pointers is touched only with the mutex held.
final class Mailbox: @unchecked Sendable {
    /// Why `take` returned.
    enum Wake: Equatable {
        /// There are requests.
        case requests
        /// The time is up and there are none.
        case deadline
        /// Closed, and all that was queued has been taken.
        case closed
    }

    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let condition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    /// What the thread for large writes waits on.
    private let largeCondition = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
    private var waiting: [StorageRequest] = []
    private var background = Lane()
    private var large = Lane()
    /// The objects that large writes go to until `take` has them, each with how often.
    private var largeNames: [ObjectName: Int] = [:]
    /// The piece of large writes that was handed back, and what was prepared for them.
    private var piece: [StorageRequest] = []
    private var prepared: [Int: PreparedWrite] = [:]
    /// How many large writes `take` has given out, and with how many of them the taker is done.
    private var largePassed = 0
    private var largeServed = 0
    /// How many small ones it has given out, and when the last.
    private var smallCount = 0
    private var smallMoved: Int64 = 0
    /// Large writes give way while small ones came within so many nanoseconds; alone they take what the disk gives.
    private static let sharedFor: Int64 = 100_000_000
    /// What was prepared for the first request that the taker has postponed.
    private var longWrite: LongWrite?
    /// Whether the taker has postponed a background request. It then takes further pieces only to reach a merge, because a
    /// locked read may be waiting for that.
    private var hasPostponedBackground = false
    private var isAbandoned = false
    private var isClosed = false
    /// How many requests must be there before the taker is woken; nil while it is awake.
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

    /// Appends those of `requests` that are reads, or those that are not. False when closed.
    func append(_ requests: [StorageRequest], reads: Bool) -> Bool {
        let isPlain = requests.arePlain(reads: reads)
        pthread_mutex_lock(self.mutex)
        if self.isClosed {
            pthread_mutex_unlock(self.mutex)
            return false
        }
        if isPlain, self.largeNames.isEmpty {
            // As a rule nothing waits: then none need be copied.
            if self.waiting.isEmpty { self.waiting = requests } else { self.waiting += requests }
        } else {
            for request in requests where request.isRead == reads { self.sort(request) }
        }
        let wakes = self.wakesAt.map { self.count >= $0 } ?? false
        if wakes { self.wakesAt = nil }
        pthread_mutex_unlock(self.mutex)
        // A signal is a system call; a taker that is awake looks again by itself.
        if wakes { pthread_cond_signal(self.condition) }
        return true
    }

    /// Moves everything queued into `requests`, which must be empty, of the background ones a piece; waits for it until `deadline`
    /// (monotonic nanoseconds), or for ever. What is there before `earliest` waits for what else comes: until then, or until `enough`
    /// are there, background ones counted as one. `onPrepared` gets what was prepared, by places in `requests`.
    ///
    /// While the taker has `postponed` requests, it is also woken by a `LongWrite`, and is not told that the mailbox is closed.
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
        // While few write, others are likely to wait for the locks of this transaction, and so nothing would be gathered.
        var enough = if enough <= 3, case .transactions? = self.waiting.first { 0 } else { enough }
        // These cost no sync, so there is nothing to share.
        if self.waiting.arePreparedMerges(in: self.waiting.indices) { enough = 0 }
        while self.count < enough, self.piece.isEmpty, Self.clock < earliest { self.wait(for: enough, until: earliest) }
        swap(&self.waiting, &requests)
        // The node's own requests come every moment, and no client waits for them.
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

    /// What can be taken; background requests count as one, of which the next `take` takes a piece. With the mutex held.
    private var count: Int {
        self.waiting.count + self.piece.count + (self.hasBackgroundPiece ? 1 : 0) + (self.longWrite == nil ? 0 : 1)
    }

    /// Whether a piece of background requests can be taken. With the mutex held.
    private var hasBackgroundPiece: Bool {
        self.hasPostponedBackground
            ? self.background.hasMerge(passed: self.largePassed) : self.background.hasPiece(passed: self.largePassed)
    }

    // MARK: - Long writes

    /// Wakes the taker, whose first postponed request has been prepared.
    func handBack(_ write: LongWrite) {
        pthread_mutex_lock(self.mutex)
        self.longWrite = write
        pthread_mutex_unlock(self.mutex)
        pthread_cond_signal(self.condition)
    }

    /// Returns nil while the preparation is still in progress.
    func takeLongWrite() -> LongWrite? {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        return self.longWrite.take()
    }

    // MARK: - Large writes

    /// Waits for the next piece of large writes, which is small where it `isShared` with other writes; nil when there will be none.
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

    /// Lets `take` have the piece that was taken last.
    func handBack(_ requests: [StorageRequest], _ prepared: [Int: PreparedWrite]) {
        pthread_mutex_lock(self.mutex)
        (self.piece, self.prepared) = (requests, prepared)
        pthread_mutex_unlock(self.mutex)
        pthread_cond_signal(self.condition)
    }

    /// Waits until whoever took that piece comes back for more. Returns how many small writes went by since `takeLarge`; nil if nobody will come.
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
        // Small ones that waited for it go along, or a busy object would never leave the lane.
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

    /// Lets the mutex go until there are `count` requests, the mailbox was closed or `moment` has come, which is then true; or for no
    /// reason, as conditions do.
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

    /// Refuses further requests; what is queued can still be taken. After a failure it is `abandoned`: neither thread waits for the other any more.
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
