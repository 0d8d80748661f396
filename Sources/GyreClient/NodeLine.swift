import GyreBase
import GyreMembership
import GyreMessages
import HeapModule
import Logging
import NIOCore

/// The connections to one address, opened when needed, what waits for room on them, and how well that address does.
///
/// Confined to one event loop.
final class NodeLine {
    /// Receives a connection with room, or why there will be none. Runs on the loop, never inside `wait`.
    typealias Turn = (Result<NodeConnection, CallFailure>) -> Void

    private static let retryDelayLeast = TimeAmount.milliseconds(250)
    private static let doublingsMax = 3

    /// Whoever has the least time left goes first. Of equal timeouts that is whoever came first, and a put that has read the context
    /// of its key goes before one that has not begun.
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
    /// Nil once the client has ended the line, because the calls that fail then say nothing about the node.
    var logger: Logger?
    /// The members believe that it does not answer.
    var isBelievedDead = false
    /// A probe is on its way.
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

    /// Whether the last thing heard of the node was good.
    var isHealthy: Bool { self.failures == 0 }

    /// The next of the connections, opened if it is not.
    func connection() -> NodeConnection {
        self.turn = (self.turn + 1) % self.connections.count
        if let connection = self.connections[self.turn], !connection.isClosed { return connection }
        let connection = NodeConnection(
            to: self.address, options: self.options, encryption: self.encryption, loop: self.loop,
            admission: self.admission)
        self.connections[self.turn] = connection
        return connection
    }

    /// The node answered.
    func noteSuccess() {
        if !self.isHealthy { self.logger?.info("node is available again", metadata: ["node": "\(self.address)"]) }
        self.failures = 0
        self.isBelievedDead = false
    }

    /// The node could not be reached or did not answer: it is avoided, and probed after 250 ms, doubling up to 2 s.
    func noteFailure(at now: NIODeadline, reason: String) {
        if self.isHealthy {
            self.logger?.warning("node is unavailable", metadata: ["node": "\(self.address)", "reason": "\(reason)"])
        }
        let doublings = min(self.failures, Self.doublingsMax)
        self.failures += 1
        self.retryAt = now + Self.retryDelayLeast * (1 << doublings)
    }

    /// Ends all connections; the next call, or what waits, opens new ones.
    func close() {
        for connection in self.connections { connection?.close() }
        for index in self.connections.indices { self.connections[index] = nil }
    }

    /// Ends the connections after a failed probe. A login can take longer than a probe, and has a timeout of its own.
    /// The same applies to the transfer of a large record.
    func closeUnlessLoggingIn() {
        for connection in self.connections where connection?.isLoggingIn == false && connection?.hasLongCall == false {
            connection?.close()
        }
    }

    // MARK: - Waiting for room

    /// A connection that has room; nil when there is none, or when others wait for it.
    func connectionWithRoom() -> NodeConnection? { self.waiting.isEmpty ? self.anyWithRoom() : nil }

    /// Waits until a connection has room, at most until `deadline`. Whoever sends then calls `serveWaiting` after the answer.
    func wait(until deadline: NIODeadline, _ turn: @escaping Turn) {
        guard self.waiting.count < self.options.waitingMax else {
            return self.loop.assumeIsolated().execute { turn(.failure(.overloaded)) }
        }
        self.waitingNumber += 1
        self.waiting.insert(Waiting(deadline: deadline, number: self.waitingNumber, turn: turn))
        if deadline < self.expiryAt { self.scheduleExpiry(at: deadline) }
    }

    /// Room may have come free.
    func serveWaiting() {
        while !self.waiting.isEmpty, let connection = self.anyWithRoom() {
            self.waiting.popMin()?.turn(.success(connection))
        }
    }

    /// What waits for the node goes elsewhere.
    func dismissWaiting(_ reason: String) {
        guard !self.waiting.isEmpty else { return }
        let dismissed = self.waiting.unordered
        self.waiting = Heap()
        self.loop.assumeIsolated().execute { for entry in dismissed { entry.turn(.failure(.notSent(reason: reason))) } }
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
