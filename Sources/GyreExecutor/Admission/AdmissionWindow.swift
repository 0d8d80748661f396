public import GyreBase
import NIOCore

/// Limits how many transactions a node coordinates at once. The others wait in order, before they lock anything.
///
/// Without a limit they would wait in the nodes' message queues. The delay would trigger timeouts and retries, which
/// add more load.
public final class AdmissionWindow {
    /// An admitted transaction's slot in the window.
    public final class Ticket {
        fileprivate let weight: Int
        fileprivate let admittedAt: Instant
        fileprivate weak var window: AdmissionWindow?
        fileprivate var isCounted = true
        /// Whether the transaction has locked and read its keys.
        public var hasLocks = false

        fileprivate init(weight: Int, admittedAt: Instant, window: AdmissionWindow) {
            self.weight = weight
            self.admittedAt = admittedAt
            self.window = window
        }

        /// Whether other transactions have had to wait for admission since this one was admitted.
        var sawOverload: Bool { self.window?.lastWait.map { $0 >= self.admittedAt } ?? false }

        /// Ends the transaction, and admits others in its place.
        public func release(at now: Instant) {
            self.end(at: now)
            self.window?.admit(at: now)
        }

        /// Frees the slot of a queued transaction that is about to run, without admitting another in its place.
        func end(at now: Instant) { self.window?.end(self, at: now) }
    }

    private struct Waiter {
        let since: Instant
        let then: (Bool) -> Void
    }

    /// The maximum number of transactions that wait for admission.
    public static let waitingMax = 16_384
    /// How long a transaction waits for admission.
    public static let waitMax = TimeSpan.seconds(3)
    /// A transaction that has run for this long no longer counts against the window. It is probably waiting for a lock,
    /// a script process or a failed node, and must not delay other keys.
    private static let stalledAfter = TimeSpan.milliseconds(500)
    /// Beside a large transaction, one that has had no locks for this long is probably waiting for its keys.
    private static let blockedAfter = TimeSpan.milliseconds(50)
    private static let idleAfter = TimeSpan.seconds(1)
    /// Caps the weight of a transaction, so that a single one cannot fill the window.
    private static let weightMax = AdmissionLimit.sizes.lowerBound / 4

    private var limit = AdmissionLimit()
    private var waiting = CircularBuffer<Waiter>()
    private var tickets: [Ticket] = []
    /// The total weight of the tickets that have neither ended nor stalled.
    private var weight = 0
    private var lastUse = Instant.start
    private var lastWait: Instant?
    private var isAdmitting = false

    /// Creates an empty window.
    public init() {}

    /// Whether a new transaction would have to wait behind others.
    public var hasWaiters: Bool { !self.waiting.isEmpty }

    /// Calls `then` once, possibly before returning: with true when there is room, or with false to refuse.
    public func awaitRoom(at now: Instant, then: @escaping (Bool) -> Void) {
        guard self.waiting.count < Self.waitingMax else { return then(false) }
        if !self.hasWaiters, now.since(self.lastUse) >= Self.idleAfter { self.limit.noteIdle(at: now) }
        self.waiting.append(Waiter(since: now, then: then))
        self.admit(at: now)
    }

    /// Returns one ticket for `jobCount` admitted transactions that run together on `keyCount` keys.
    public func occupy(keyCount: Int, jobCount: Int = 1, at now: Instant) -> Ticket {
        let weight = min(2 + keyCount, Self.weightMax * jobCount)
        let ticket = Ticket(weight: weight, admittedAt: now, window: self)
        self.tickets.append(ticket)
        self.weight += ticket.weight
        self.lastUse = now
        self.limit.noteUse(weight: self.weight)
        return ticket
    }

    /// Stops counting stalled transactions, and refuses the waiting ones that have exceeded `waitMax`.
    public func onTick(at now: Instant, hasLargeTransaction: Bool = false) {
        // If most transactions are slow, those without locks are waiting for each other. They keep their slots for
        // longer, because admitting more transactions would prolong the wait.
        let lockTimeout = hasLargeTransaction ? Self.blockedAfter : max(Self.stalledAfter, self.limit.commonLatency * 8)
        for ticket in self.tickets {
            let timeout = ticket.hasLocks ? Self.stalledAfter : lockTimeout
            if now.since(ticket.admittedAt) >= timeout { self.stopCounting(ticket) }
        }
        self.tickets.removeAll { !$0.isCounted }
        invariant(!self.tickets.isEmpty || self.weight == 0, "an empty admission window has a weight")
        self.admit(at: now)
    }

    private func end(_ ticket: Ticket, at now: Instant) {
        self.lastUse = now
        self.limit.noteUse(weight: self.weight)
        self.stopCounting(ticket)
        self.limit.noteEnd(weight: ticket.weight, latency: now.since(ticket.admittedAt), at: now)
    }

    private func stopCounting(_ ticket: Ticket) {
        guard ticket.isCounted else { return }
        ticket.isCounted = false
        self.weight -= ticket.weight
    }

    private func admit(at now: Instant) {
        // A transaction can end synchronously while it is being admitted. The outer loop then continues, which avoids
        // recursion.
        guard !self.isAdmitting else { return }
        self.isAdmitting = true
        defer { self.isAdmitting = false }
        while let next = self.waiting.first {
            let hasExpired = now.since(next.since) >= Self.waitMax
            guard hasExpired || self.weight < self.limit.size else {
                self.lastWait = now
                return
            }
            self.waiting.removeFirst()
            next.then(!hasExpired)
        }
    }
}
