import Glibc
import GyreBase
import GyreStorage

/// Requests on their way to a storage thread: a queue with one lock and one condition.
///
/// Two kinds wait apart and come in pieces, behind all that else is queued. Patient requests: a comparison brings hundreds of records at
/// once, and a client's write should wait for three milliseconds of them and not for twenty. And large writes: a small one should wait
/// for one of them and not for all. What is written to one object keeps its order, and a patient request comes after all writes that were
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
    private var waiting: [StorageRequest] = []
    private var patient = Lane()
    private var large = Lane()
    /// The objects that `large` writes to, each with how often.
    private var largeNames: [ObjectName: Int] = [:]
    /// When the last piece of `large` was taken, and the last request that was neither large nor patient.
    private var largeMoved: Int64 = 0
    private var smallMoved: Int64 = 0
    /// Large writes give way while small ones came within so many nanoseconds; alone they take what the disk gives.
    private static let sharedFor: Int64 = 100_000_000
    /// After a piece of large writes each small one keeps the next piece away for `restEach`, but for at most so many times as long as the last took.
    private let restFactor: Int64
    private static let restEach: Int64 = 1_000_000
    private static let restMax: Int64 = 200_000_000
    /// When the taker came back from the last piece, and how many small writes it has taken since while large ones waited.
    private var largeEnded: Int64 = 0
    private var smallSince: Int64 = 0
    /// Large writes are held back for no longer than this, in nanoseconds: whatever is wrong with the tables, a write finds out.
    private static let holdMax: Int64 = 4_000_000_000
    /// How long to wait when there is nothing but what is held back.
    private static let holdStep: Int64 = 2_000_000
    private var isClosed = false
    /// How many requests must be there before the taker is woken; nil while it is awake.
    private var wakesAt: Int?

    init(restFactor: Int64 = 0) {
        self.restFactor = restFactor
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_mutex_init(self.mutex, nil)
        pthread_cond_init(self.condition, &attributes)
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(self.condition)
        pthread_mutex_destroy(self.mutex)
        self.condition.deallocate()
        self.mutex.deallocate()
    }

    /// Appends those of `requests` that are reads, or those that are not. False when closed.
    func append(_ requests: [StorageRequest], reads: Bool) -> Bool {
        pthread_mutex_lock(self.mutex)
        if self.isClosed {
            pthread_mutex_unlock(self.mutex)
            return false
        }
        if self.waiting.isEmpty, self.large.isEmpty,
            requests.allSatisfy({ $0.isRead == reads && !$0.isPatient && $0.writtenBytes < StorageRequest.largeBytes })
        {
            // As a rule all are of one kind, and nothing waits: then none need be copied.
            self.waiting = requests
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

    /// Moves everything queued into `requests`, which must be empty, of the patient ones a piece; waits for it until `deadline`
    /// (monotonic nanoseconds), or for ever. What is there before `earliest` waits for what else comes: until then, or until `enough`
    /// are there, patient ones counted as one. With `holdsLarge` those give way to small ones, and there may be nothing.
    func take(
        into requests: inout [StorageRequest], notBefore earliest: Int64 = 0, unless enough: Int = .max,
        holdsLarge: Bool = false, until deadline: Int64?
    ) -> Wake {
        precondition(requests.isEmpty, "\(requests.count) requests not served yet")
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        if self.largeEnded < self.largeMoved { (self.largeEnded, self.smallSince) = (Self.clock, 0) }
        let rest = min(Self.restMax, (self.largeEnded - self.largeMoved) * self.restFactor)
        while self.count == 0 {
            if self.isClosed { return .closed }
            guard let deadline else {
                self.wait(for: 1)
                continue
            }
            if self.wait(for: 1, until: deadline), self.count == 0 { return self.isClosed ? .closed : .deadline }
        }
        while self.count < enough, Self.clock < earliest { self.wait(for: enough, until: earliest) }
        swap(&self.waiting, &requests)
        if !self.large.isEmpty {
            let now = Self.clock
            let small = requests.count { $0.written != nil }
            if small > 0 { (self.smallMoved, self.smallSince) = (now, self.smallSince + Int64(small)) }
            let isShared = now - self.smallMoved < Self.sharedFor
            // Those that went with the last piece have just been answered, and their next ones are on the way.
            let isResting = now - self.largeEnded < min(rest, (self.smallSince + 4) * Self.restEach)
            if !isShared || !holdsLarge && !isResting || now - self.largeMoved > Self.holdMax {
                self.moveLarge(into: &requests, bytesMax: isShared ? StorageRequest.largePieceBytes : .max)
                self.largeMoved = now
            }
        }
        if !self.patient.isEmpty {
            self.patient.movePiece(into: &requests, weightMax: StorageRequest.pieceMax, passed: self.large.taken) {
                $0.weight
            }
        }
        if requests.isEmpty { self.wait(for: 1, until: Self.clock + Self.holdStep) }
        return .requests
    }

    /// Whether large writes wait.
    var hasLarge: Bool {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        return !self.large.isEmpty
    }

    /// What is queued; patient requests count as one, of which the next `take` takes a piece. With the mutex held.
    private var count: Int { self.waiting.count + (self.patient.isEmpty ? 0 : 1) + self.large.count }

    private func sort(_ request: StorageRequest) {
        if request.isPatient { return self.patient.append(request, after: self.large.appended) }
        let name = request.written
        let isLarge = request.writtenBytes >= StorageRequest.largeBytes
        guard let name, isLarge || self.largeNames[name] != nil else { return self.waiting.append(request) }
        self.largeNames[name, default: 0] += 1
        self.large.append(request)
    }

    private func moveLarge(into requests: inout [StorageRequest], bytesMax: Int) {
        let first = requests.count
        self.large.movePiece(into: &requests, weightMax: bytesMax) { $0.writtenBytes }
        for request in requests[first...] {
            guard let name = request.written, let count = self.largeNames[name] else { continue }
            self.largeNames[name] = count > 1 ? count - 1 : nil
        }
    }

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

    /// Refuses further requests; what is queued can still be taken.
    func close() {
        pthread_mutex_lock(self.mutex)
        self.isClosed = true
        pthread_mutex_unlock(self.mutex)
        pthread_cond_signal(self.condition)
    }

    /// The monotonic clock in nanoseconds, on which deadlines are measured.
    static var clock: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
