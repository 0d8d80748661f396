import GyreBase
import GyreMembership
import GyreMessages
import HeapModule
import Logging
import NIOCore

/// The connections to one address, the queue of calls that wait for them, and the health of that address.
///
/// Connections are opened on demand. This class is confined to one event loop.
final class NodeLine {
    /// Receives a connection with free capacity, or a failure. Runs on the loop, never inside `wait`.
    typealias Turn = (Result<NodeConnection, CallFailure>) -> Void

    private static let retryDelayLeast = TimeAmount.milliseconds(250)
    private static let doublingsMax = 3

    /// A queued call. The earliest deadline is served first, so calls with equal timeouts are served in order of
    /// arrival. A put that has already read its context therefore precedes a put that has not started.
    private struct Waiting: Comparable {
        let deadline: NIODeadline
        let number: UInt64
        let turn: Turn

        static func == (left: Waiting, right: Waiting) -> Bool { left.number == right.number }
        static func < (left: Waiting, right: Waiting) -> Bool {
            (left.deadline, left.number) < (right.deadline, right.number)
        }
    }

    let address: PeerAddress
    /// Set to nil when the client closes this `NodeLine`, so that the aborted calls are not logged as node failures.
    var logger: Logger?
    /// Whether the cluster's membership marks the node as dead.
    var isBelievedDead = false
    /// Whether a probe is in flight.
    var isProbing = false
    /// When a node that failed may be probed.
    private(set) var retryAt = NIODeadline.distantPast
    private var failures = 0
    private var connections: [NodeConnection?]
    private var turn = 0
    private var waiting = Heap<Waiting>()
    private var waitingNumber: UInt64 = 0
    private var expiry: Scheduled<Void>?
    private var expiryAt = NIODeadline.distantFuture
    private let options: ClientOptions
    private let encryption: ConnectionEncryption?
    private let loop: any EventLoop
    private let admission: NodeConnection.Admission

    init(
        address: PeerAddress, options: ClientOptions, encryption: ConnectionEncryption?, loop: any EventLoop,
        logger: Logger?, admission: @escaping NodeConnection.Admission
    ) {
        self.logger = logger
        self.admission = admission
        self.address = address
        self.options = options
        self.encryption = encryption
        self.loop = loop
        self.connections = Array(repeating: nil, count: max(1, options.connectionsPerNode))
    }

    /// Whether the most recent contact with the node succeeded.
    var isHealthy: Bool { self.failures == 0 }

    /// Returns the next connection in round-robin order, and opens it if necessary.
    func connection() -> NodeConnection {
        self.turn = (self.turn + 1) % self.connections.count
        if let connection = self.connections[self.turn], !connection.isClosed { return connection }
        let connection = NodeConnection(
            to: self.address, options: self.options, encryption: self.encryption, loop: self.loop,
            admission: self.admission)
        self.connections[self.turn] = connection
        return connection
    }

    /// Records that the node answered.
    func noteSuccess() {
        if !self.isHealthy { self.logger?.info("node is available again", metadata: ["node": "\(self.address)"]) }
        self.failures = 0
        self.isBelievedDead = false
    }

    /// Records that the node did not answer. It is then avoided, and probed after a delay that doubles from 250 ms to 2
    /// s.
    func noteFailure(at now: NIODeadline, reason: String) {
        if self.isHealthy {
            self.logger?.warning("node is unavailable", metadata: ["node": "\(self.address)", "reason": "\(reason)"])
        }
        let doublings = min(self.failures, Self.doublingsMax)
        self.failures += 1
        self.retryAt = now + Self.retryDelayLeast * (1 << doublings)
    }

    /// Closes all connections. New or queued calls open new ones.
    func close() {
        for connection in self.connections { connection?.close() }
        for index in self.connections.indices { self.connections[index] = nil }
    }

    /// Closes the connections after a failed probe, except those that are logging in or transferring a large record.
    /// Both can take longer than a probe, and have their own timeouts.
    func closeUnlessLoggingIn() {
        for connection in self.connections where connection?.isLoggingIn == false && connection?.hasLongCall == false {
            connection?.close()
        }
    }

    // MARK: - Waiting for room

    /// Returns a connection with free capacity, or nil if there is none or other calls are already queued.
    func connectionWithRoom() -> NodeConnection? { self.waiting.isEmpty ? self.anyWithRoom() : nil }

    /// Queues a call until a connection has capacity or `deadline` passes. The caller must call `serveWaiting` after
    /// the response.
    func wait(until deadline: NIODeadline, _ turn: @escaping Turn) {
        guard self.waiting.count < self.options.waitingMax else {
            return self.loop.assumeIsolated().execute { turn(.failure(.overloaded)) }
        }
        self.waitingNumber += 1
        self.waiting.insert(Waiting(deadline: deadline, number: self.waitingNumber, turn: turn))
        if deadline < self.expiryAt { self.scheduleExpiry(at: deadline) }
    }

    /// Passes connections to queued calls while there is free capacity.
    func serveWaiting() {
        while !self.waiting.isEmpty, let connection = self.anyWithRoom() {
            self.waiting.popMin()?.turn(.success(connection))
        }
    }

    /// Fails all queued calls with a `notSent`, so that they can be retried at other nodes.
    func dismissWaiting(_ failure: CallFailure) {
        guard !self.waiting.isEmpty else { return }
        let dismissed = self.waiting.unordered
        self.waiting = Heap()
        self.loop.assumeIsolated().execute { for entry in dismissed { entry.turn(.failure(failure)) } }
    }

    private func anyWithRoom() -> NodeConnection? {
        for _ in self.connections {
            let connection = self.connection()
            if connection.hasRoom { return connection }
        }
        return nil
    }

    private func scheduleExpiry(at deadline: NIODeadline) {
        self.expiry?.cancel()
        self.expiryAt = deadline
        self.expiry = self.loop.assumeIsolated().scheduleTask(deadline: deadline) { [weak self] in self?.expire() }
    }

    private func expire() {
        let now = NIODeadline.now()
        self.expiryAt = .distantFuture
        while let next = self.waiting.min, next.deadline <= now {
            self.waiting.removeMin().turn(.failure(.noTurn))
        }
        if let next = self.waiting.min { self.scheduleExpiry(at: next.deadline) }
    }
}
