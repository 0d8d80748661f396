import GyreAdmin
package import GyreBase
package import GyreMembership
package import GyreMessages
import GyreWire
package import Logging
package import NIOCore

/// Sends each operation directly to the first healthy owner of its key, and retries at other nodes when that is safe.
///
/// **Retries.** A request that is known to have had no effect (connection refused, not a member, unavailable) goes to
/// another node. A read gets half of its time at the first node and one more try at another. A write whose connection
/// was lost is never sent again. Its coordinator may have stored it before crashing, and would not recognize the
/// request after a restart. A retry could then create a duplicate sibling or undo a later write. Key operations are not
/// resent either, because they would be applied twice.
///
/// **Limits.** An operation is queued until a connection has capacity, and backs off exponentially after `overloaded`.
/// It fails only when its deadline passes, or when `ClientOptions.waitingMax` calls are already queued for the node.
///
/// **Identity.** Nothing is sent to a node of another cluster (`ExpectedCluster`), unless that cluster has replaced
/// this one (`ClusterSurvey`).
///
/// This class is not `Sendable`. All methods and completions run on `loop`, but a completion never runs inside
/// `submit`.
package final class RoutedClient {
    /// Receives the outcome of an operation. A `failed` response is delivered as an error.
    package typealias Completion = (Result<ClientResponse, GyreError>) -> Void

    /// The most nodes that are tried for one operation.
    package static let attemptsMax = 8
    private static let tickInterval = TimeAmount.milliseconds(250)
    private static let refreshTimeout = TimeSpan.milliseconds(500)
    private static let pauseLeastMilliseconds: Int64 = 4
    private static let pauseDoublingsMax = 5

    /// The event loop to which this client is confined.
    package let loop: any EventLoop
    /// The known state of the cluster. Several clients on one loop may share it.
    package let view: ClusterView

    let seeds: [PeerAddress]
    private let options: ClientOptions
    private let encryption: ConnectionEncryption?
    private let logger: Logger?
    private let keepsView: Bool
    /// Detects that the cluster was replaced; nil if this client never switches to another cluster.
    private var survey: ClusterSurvey?
    private var lines: [PeerAddress: NodeLine] = [:]
    private var linesByNode: [NodeID: NodeLine] = [:]
    /// The `NodeLine` of every known address. Members come first, then the seeds that are not members.
    private var allLines: [NodeLine] = []
    private var turn = 0
    private var generation: UInt64 = .max
    private var ticking: Scheduled<Void>?
    private var nextRefresh = NIODeadline.distantPast
    private var isRefreshing = false
    private var isClosed = false
    /// Called if the event loop shuts down while this client is open.
    var onLoopEnd: (() -> Void)?

    /// Creates a client that maintains its own view, or shares the `view` of another client on `loop`. If `encryption`
    /// is given, it overrides the TLS settings in `options`.
    package init(
        seeds: [PeerAddress], options: ClientOptions, encryption: ConnectionEncryption? = nil, loop: any EventLoop,
        sharing view: ClusterView? = nil, logger: Logger? = nil
    ) {
        loop.preconditionInEventLoop()
        self.seeds = seeds
        self.options = options
        self.encryption = encryption ?? options.makeEncryption()
        self.loop = loop
        self.logger = logger
        self.keepsView = view == nil
        self.view = view ?? ClusterView(clusterID: options.clusterID.flatMap { ClusterID(hexadecimal: $0) })
        if options.clusterID == nil, options.adoptsNewCluster {
            self.survey = ClusterSurvey(
                seeds: seeds, view: self.view, options: options, encryption: self.encryption, loop: loop)
        }
        if self.keepsView {
            self.view.onStale = { [weak self] in self?.nextRefresh = .distantPast }
        }
        self.adoptView()
        self.scheduleTick(in: .zero)
    }

    /// Sends `request`; `completion` runs at the latest when `timeout` has passed.
    @discardableResult
    package func submit(
        _ request: ClientRequest, timeout: TimeSpan, completion: @escaping Completion
    ) -> RoutedOperation {
        let deadline = NIODeadline.now() + .nanoseconds(max(0, timeout.nanoseconds))
        return self.submit(RoutedOperation(request: request, deadline: deadline, completion: completion))
    }

    /// Starts an operation that the caller has created.
    func submit(_ operation: RoutedOperation) -> RoutedOperation {
        self.loop.assertInEventLoop()
        self.attempt(operation)
        return operation
    }

    /// Sends `request` to `node` without routing or retries. Use this for requests about the local state of a node.
    @discardableResult
    package func submit(
        _ request: ClientRequest, to node: NodeID, timeout: TimeSpan, completion: @escaping Completion
    ) -> RoutedOperation {
        self.loop.assertInEventLoop()
        if self.view.generation != self.generation { self.adoptView() }
        let deadline = NIODeadline.now() + .nanoseconds(max(0, timeout.nanoseconds))
        let operation = RoutedOperation(
            request: self.addressed(request, to: node), deadline: deadline, completion: completion)
        operation.isBound = true
        if self.isClosed {
            self.fail(operation, .closed)
        } else if let line = self.linesByNode[node] {
            self.send(operation, over: line)
        } else {
            self.fail(operation, .membersUnreachable("no node has the ID \(node)"))
        }
        return operation
    }

    /// Whether the client uses a Unix socket. It then talks to only one node, which relays requests to the others.
    private var isLocal: Bool { self.seeds.contains { $0.socketPath != nil } }

    /// Returns `request`, wrapped in a relay request if it has to reach `node` through the local node.
    private func addressed(_ request: ClientRequest, to node: NodeID) -> ClientRequest {
        guard self.isLocal, node != self.view.report?.me, case .admin(let admin) = request else { return request }
        return .admin(.relay(node, admin))
    }

    /// Asks one node for its report, without routing or retries.
    package func askStatus(
        of node: NodeID, timeout: TimeSpan, completion: @escaping (Result<NodeStatus, ClusterStatus.Silence>) -> Void
    ) {
        if self.view.generation != self.generation { self.adoptView() }
        guard let line = self.linesByNode[node] else {
            return self.loop.assumeIsolated().execute { completion(.failure(.init())) }
        }
        guard self.isLocal else { return self.askStatus(line, timeout: timeout, completion: completion) }
        self.submit(StatusQuestion.clientRequest, to: node, timeout: timeout) { result in
            guard let report = try? StatusQuestion.answer(in: result.get()) else {
                return completion(.failure(.init()))
            }
            completion(.success(report))
        }
    }

    /// Asks the node at the first seed address for its report.
    func askSeedStatus(timeout: TimeSpan, completion: @escaping (NodeStatus?) -> Void) {
        guard let line = self.seeds.first.flatMap({ self.lines[$0] }) else { return completion(nil) }
        self.askStatus(line, timeout: timeout) { completion(try? $0.get()) }
    }

    /// Ends all connections; calls in flight and later ones fail.
    package func close() {
        self.isClosed = true
        self.ticking?.cancel()
        self.ticking = nil
        self.survey = nil
        for line in self.allLines { self.end(line, "closed by the client") }
    }

    // MARK: - One operation

    /// Tries the next node. `error` is the failure of the previous attempt.
    private func attempt(_ operation: RoutedOperation, after error: GyreError? = nil) {
        guard !operation.isOver else { return }
        guard !self.isClosed else { return self.fail(operation, .closed) }
        guard NIODeadline.now() < operation.deadline else {
            return self.fail(operation, error ?? GyreError(Failure.timeout))
        }
        guard operation.tried.count < Self.attemptsMax, let line = self.line(for: operation) else {
            let error = error ?? GyreError(.noNodeReachable, "no node address is known")
            if self.survey?.isWorthRetrying == true { return self.startOver(operation, after: error) }
            return self.fail(operation, error)
        }
        if let error {
            self.logger?.debug(
                "retrying a request", metadata: ["node": "\(line.address)", "reason": "\(error.message)"])
        }
        operation.tried.append(line)
        self.send(operation, over: line)
    }

    private func send(_ operation: RoutedOperation, over line: NodeLine) {
        if let connection = line.connectionWithRoom() { return self.send(operation, over: connection, of: line) }
        line.wait(until: operation.deadline) { turn in
            // If the operation has already ended, the free capacity goes to the next queued call.
            guard !operation.isOver else { return }
            switch turn {
            case .success(let connection): self.send(operation, over: connection, of: line)
            case .failure(let failure): self.onFailure(failure, of: operation, over: line)
            }
        }
    }

    private func send(_ operation: RoutedOperation, over connection: NodeConnection, of line: NodeLine) {
        guard !connection.mustWaitForLogin else {
            return connection.waitForLogin { delay in
                operation.postpone(by: delay)
                if operation.isOver { line.serveWaiting() } else { self.send(operation, over: connection, of: line) }
            }
        }
        let sentAt = NIODeadline.now()
        operation.begin(at: sentAt)
        var deadline = operation.deadline
        let hasOthers = !operation.isBound && self.allLines.count > operation.tried.count
        if operation.isRead, !operation.hasRetried, hasOthers {
            deadline = sentAt + .nanoseconds((operation.deadline - sentAt).nanoseconds / 2)
        }
        var request = operation.request
        if var keyOperation = request.keyOperation, self.allLines.count > 1 {
            // As with a plain read, half of the time is left for one more try at another node.
            keyOperation.readTimeoutMilliseconds = keyOperation.readTimeoutMilliseconds.map { max(1, $0 / 2) }
            request = .admin(.operate(keyOperation))
        }
        operation.isUnderWay = true
        connection.send(request, deadline: deadline) { result in
            defer { line.serveWaiting() }
            operation.isUnderWay = false
            switch result {
            case .success(.failed(.notMember)):
                // Avoid a node that is starting or stopping, because its connection could end with requests in flight.
                line.noteFailure(at: .now(), reason: "it is joining the cluster or shutting down")
                operation.nonMember = self.name(of: line)
                self.onFailure(.notMember, of: operation)
            case .success(.failed(let failure)):
                line.noteSuccess()
                self.onFailure(failure, of: operation)
            case .success(.operated(.readTimedOut)):
                line.noteSuccess()
                self.retryOnce(operation, GyreError(.timeout, isRead: true))
            case .success(let response):
                line.noteSuccess()
                operation.finish(.success(response))
            case .failure(let failure):
                // A node that has sent anything since this request is only slow, so it stays healthy.
                if failure != .timeout || connection.lastReceived < sentAt { self.onTrouble(failure, with: line) }
                self.onFailure(failure, of: operation, over: line)
            }
        }
    }

    /// Handles a failure that a node reported.
    private func onFailure(_ failure: Failure, of operation: RoutedOperation) {
        let error = GyreError(failure)
        guard !operation.isBound else { return operation.fail(error) }
        switch failure {
        case .overloaded: self.waitForRoom(operation, error)
        case .notMember:
            self.view.onStale?()
            self.retryOnce(operation, error)
        case .timeout where operation.isRead: self.retryOnce(operation, error)
        case .unavailable, .diskFull, .clocksDisagree, .absentNodes:
            // The request had no effect. Another node may succeed, because this one may be isolated or just restarted.
            operation.refusal = error
            guard self.hasHealthyLine(besides: operation.tried) else { return operation.fail(error) }
            self.retryOnce(operation, error)
        case .unknown, .tooLarge, .timeout, .badRequest, .corrupt, .exists, .denied, .readOnly, .longList,
            .missingSegment, .notAtomic, .lockBusy, .lockTimeout, .conflict, .unexpectedResponse:
            operation.fail(error)
        }
    }

    /// Handles a call that received no response.
    private func onFailure(_ failure: CallFailure, of operation: RoutedOperation, over line: NodeLine) {
        switch failure {
        case .notSent(let reason, let isSilence):
            if self.hasHealthyLine(besides: [line]) { line.dismissWaiting(failure) }
            if operation.isBound { return operation.fail(.membersUnreachable(reason)) }
            let count = Set(operation.tried.map(\.address)).count
            let error = isSilence ? .unreachable(reason, addressesTried: count) : GyreError(.noNodeReachable, reason)
            self.attempt(operation, after: error)
        case .lost(let reason): self.retryRead(operation, self.lost(reason))
        case .timeout: self.retryRead(operation, GyreError(Failure.timeout))
        case .loginRefused(let reason): operation.fail(.loginRefused(reason))
        case .noTurn: operation.fail(.noTurn)
        case .overloaded: operation.fail(.crowded(at: line.address, self.options.waitingMax))
        case .unencodable(.frameTooLong(_, let bytesMax)):
            operation.fail(GyreError(Failure.tooLarge(.messageBytes, bytesMax)))
        case .unencodable(let error):
            operation.fail(GyreError(Failure.badRequest("the request cannot be encoded: \(ErrorText.text(of: error))")))
        }
    }

    private func retryRead(_ operation: RoutedOperation, _ error: GyreError) {
        guard operation.isRead, !operation.isBound else { return operation.fail(error) }
        self.retryOnce(operation, error)
    }

    private func retryOnce(_ operation: RoutedOperation, _ error: GyreError) {
        guard !operation.hasRetried else { return operation.fail(error) }
        operation.hasRetried = true
        self.attempt(operation, after: error)
    }

    /// Handles `overloaded`, which means that the request had no effect. Tries another node, or pauses if all have been
    /// tried.
    private func waitForRoom(_ operation: RoutedOperation, _ error: GyreError) {
        if operation.tried.count < Self.attemptsMax, self.hasHealthyLine(besides: operation.tried) {
            return self.attempt(operation, after: error)
        }
        self.startOver(operation, after: error)
    }

    /// Tries all nodes again after a pause. No attempt so far has had an effect.
    private func startOver(_ operation: RoutedOperation, after error: GyreError) {
        operation.tried = []
        let most = Self.pauseLeastMilliseconds << min(operation.pauses, Self.pauseDoublingsMax)
        operation.pauses += 1
        // The pause is random, so that operations that were refused together do not retry together.
        let pause = TimeAmount.microseconds(Int64.random(in: most * 500...most * 1_000))
        let moment = min(NIODeadline.now() + pause, operation.deadline)
        self.loop.assumeIsolated().scheduleTask(deadline: moment) { self.attempt(operation, after: error) }
    }

    /// Chooses a node that has not been tried. Prefers a healthy owner, then any healthy node, then the next node due
    /// for a probe.
    private func line(for operation: RoutedOperation) -> NodeLine? {
        if self.view.generation != self.generation { self.adoptView() }
        var best: NodeLine?
        if let name = operation.request.name ?? operation.request.commit?.names.first ?? operation.routingName {
            for node in self.view.owners(of: name) {
                guard let line = self.linesByNode[node], !operation.tried.contains(where: { $0 === line }) else {
                    continue
                }
                if line.isHealthy, !line.isBelievedDead { return line }
                best = best ?? line
            }
        }
        self.turn &+= 1
        for offset in self.allLines.indices {
            let line = self.allLines[(self.turn &+ offset) % self.allLines.count]
            guard !operation.tried.contains(where: { $0 === line }) else { continue }
            if line.isHealthy, !line.isBelievedDead { return line }
            if let known = best, known.retryAt <= line.retryAt { continue }
            best = line
        }
        return best
    }

    private func hasHealthyLine(besides tried: [NodeLine]) -> Bool {
        self.allLines.contains { line in
            line.isHealthy && !line.isBelievedDead && !tried.contains { $0 === line }
        }
    }

    private func fail(_ operation: RoutedOperation, _ error: GyreError) {
        self.loop.assumeIsolated().execute { operation.fail(error) }
    }

    /// The name of the node that `line` connects to, or else its address.
    private func name(of line: NodeLine) -> String {
        let member = self.view.report?.members.first { $0.record.address == line.address }
        return member?.record.name ?? "the node at \(line.address)"
    }

    private func lost(_ reason: String) -> GyreError {
        GyreError(
            .connectionLost, "the connection was lost before the response arrived: \(reason)",
            try: "a write may still take effect, so retry it only if it is safe to apply twice", mayHaveHappened: true
        )
    }

    // MARK: - The members and their health

    private func onTrouble(_ failure: CallFailure, with line: NodeLine) {
        switch failure {
        case .notSent, .lost, .timeout, .loginRefused:
            line.noteFailure(at: .now(), reason: failure.reason)
            self.view.onStale?()
        case .overloaded, .noTurn, .unencodable: break
        }
    }

    private func scheduleTick(in delay: TimeAmount) {
        let ticking = self.loop.assumeIsolated().scheduleTask(in: delay) { [weak self] in
            guard let self, !self.isClosed else { return }
            self.tick()
            self.scheduleTick(in: Self.tickInterval)
        }
        ticking.futureResult.assumeIsolated().whenFailure { [weak self] error in
            if case EventLoopError.shutdown = error { self?.onLoopEnd?() }
        }
        self.ticking = ticking
    }

    private func tick() {
        let now = NIODeadline.now()
        if self.view.generation != self.generation { self.adoptView() }
        for line in self.allLines where !line.isHealthy && !line.isProbing && line.retryAt <= now { self.probe(line) }
        guard self.keepsView, !self.isRefreshing, self.nextRefresh <= now else { return }
        let operation = RoutedOperation(request: StatusQuestion.clientRequest, deadline: now, completion: { _ in })
        guard let line = self.line(for: operation) else { return }
        self.isRefreshing = true
        // Set `nextRefresh` before the request, so that it does not overwrite a refresh that `onStale` asks for in the
        // meantime. Refreshes still happen at most once per tick.
        self.nextRefresh = now + .nanoseconds(self.options.refreshInterval.span.nanoseconds)
        self.askStatus(line, timeout: Self.refreshTimeout) { result in
            self.isRefreshing = false
            if case .failure = result { self.nextRefresh = .distantPast }
        }
    }

    private func probe(_ line: NodeLine) {
        line.isProbing = true
        self.askStatus(line, timeout: Self.refreshTimeout) { result in
            line.isProbing = false
            // After an outage, an existing TCP connection may take minutes to recover, but a new one works at once.
            if case .failure = result { line.closeUnlessLoggingIn() }
        }
    }

    private func askStatus(
        _ line: NodeLine, timeout: TimeSpan, completion: @escaping (Result<NodeStatus, ClusterStatus.Silence>) -> Void
    ) {
        let connection = line.connection()
        connection.send(StatusQuestion.clientRequest, timeout: timeout) { result in
            switch result {
            case .success(.failed(.denied(let reason))): completion(.failure(.init(reason: reason, isRefusal: true)))
            case .success(let response):
                guard let report = try? StatusQuestion.answer(in: response) else {
                    return completion(.failure(.init()))
                }
                line.noteSuccess()
                if self.keepsView, !self.isClosed { self.view.learn(report) }
                // Close the connection if the node has joined another cluster since the handshake. The next handshake
                // refuses it.
                if let id = report.clusterID, id != self.view.cluster.id, self.keepsView { connection.close() }
                completion(.success(report))
            case .failure(let failure):
                line.noteFailure(at: .now(), reason: failure.reason)
                completion(.failure(.init(failure, over: connection)))
            }
        }
    }

    /// Creates a `NodeLine` for each new member and closes those of removed members. Seeds are kept as a last resort.
    private func adoptView() {
        self.generation = self.view.generation
        var kept: [PeerAddress: NodeLine] = [:]
        self.linesByNode = [:]
        self.allLines = []
        if self.isLocal, let line = self.lines[self.seeds[0]] {
            for member in self.view.report?.members ?? [] { self.linesByNode[member.record.node] = line }
        }
        for member in self.view.members where !self.isLocal {
            let line = kept[member.address] ?? self.lines[member.address] ?? self.makeLine(member.address)
            line.isBelievedDead = member.liveness == .dead
            self.linesByNode[member.node] = line
            if kept.updateValue(line, forKey: member.address) == nil { self.allLines.append(line) }
        }
        for seed in self.seeds where kept[seed] == nil {
            let line = self.lines[seed] ?? self.makeLine(seed)
            kept[seed] = line
            self.allLines.append(line)
        }
        for (address, line) in self.lines where kept[address] == nil { self.end(line, "\(address) left the cluster") }
        self.lines = kept
    }

    private func end(_ line: NodeLine, _ reason: String) {
        line.logger = nil
        line.dismissWaiting(.notSent(reason: reason))
        line.close()
    }

    private func makeLine(_ address: PeerAddress) -> NodeLine {
        var options = self.options
        // Require the cluster's name, because a node of another cluster may have taken over a member's address.
        if let cluster = self.view.report?.cluster { options.cluster = cluster }
        options.isAddressUnconfirmed = self.view.report == nil && address.socketPath == nil
        return NodeLine(
            address: address, options: options, encryption: self.encryption, loop: self.loop, logger: self.logger
        ) {
            [weak self] welcome in
            guard let self else { return "responded after the client was closed" }
            guard let objection = self.view.admit(welcome) else { return nil }
            if self.seeds.contains(address) { self.survey?.start(onReplaced: self.adopt) }
            return objection
        }
    }

    /// Leaves the old cluster for the one that has replaced it.
    private func adopt(_ cluster: ExpectedCluster) {
        guard !self.isClosed else { return }
        self.logger?.warning(
            "the nodes now belong to a different cluster, which the client uses from now on",
            metadata: ["nodes": .array(self.seeds.map { .string($0.description) })])
        self.view.reset(to: cluster)
        self.adoptView()
        for line in self.allLines {
            line.close()
            line.noteSuccess()
        }
        self.view.onStale?()
    }
}
