package import GyreAdmin
package import GyreBase
package import GyreExecutor
package import GyreMessages
import GyreNode
import GyreRedis
import GyreTracing
package import NIOCore
import Synchronization

/// The limits of a local client. A request beyond them is answered with `overloaded`.
package struct LocalClientLimits: Sendable {
    /// The maximum number of unanswered requests.
    package var requestsInFlightMax = 4_096
    /// The maximum total size of the values in unanswered puts.
    package var requestBytesMax = 64 << 20

    package init() {}
}

/// Lets code in this process send requests to the node, like a client on a connection.
///
/// Each request is answered exactly once: by the node, with `overloaded` if this client is at its limits, or with
/// `timeout` if the node stopped first. The future never fails.
///
/// Sendable: every call hops to the node's loop, and the future belongs to that loop.
package final class LocalClient: Sendable {
    /// The node's loop, on which the futures are fulfilled.
    package let loop: any EventLoop
    private let caller: NIOLoopBound<LocalCaller>
    private let board: StatsSnapshot
    private let client = UInt64.random(in: .min ... .max)
    private let sequence = Atomic<UInt64>(0)

    init(_ caller: LocalCaller) {
        self.loop = caller.loop
        self.board = caller.board
        self.caller = NIOLoopBound(caller, eventLoop: caller.loop)
    }

    /// Sends a request to the node. `timeout` is the time left until the deadline, and the node may shorten it. If
    /// `trace` is given, the resulting work belongs to that trace.
    package func submit(
        _ request: ClientRequest, timeout: TimeSpan, trace: TraceContext? = nil
    ) -> EventLoopFuture<ClientResponse> {
        let promise = self.loop.makePromise(of: ClientResponse.self)
        if self.loop.inEventLoop {
            self.caller.value.submit(request, timeout: timeout, trace, promise)
        } else {
            let caller = self.caller
            self.loop.execute { caller.value.submit(request, timeout: timeout, trace, promise) }
        }
        return promise.futureResult
    }

    /// Sends requests concurrently, and returns their responses in the same order. Each has its own `timeout`. Once the
    /// gets have returned `valueBytesMax` bytes, the remaining ones fail.
    package func submit(all requests: [ClientRequest], timeout: TimeSpan, valueBytesMax: Int) async -> [ClientResponse]
    {
        let promise = self.loop.makePromise(of: [ClientResponse].self)
        let caller = self.caller
        self.loop.execute {
            LocalBatch(requests, timeout: timeout, valueBytesMax: valueBytesMax, of: caller.value, promise: promise)
                .proceed()
        }
        return (try? await promise.futureResult.get()) ?? requests.map { _ in .failed(.timeout) }
    }

    /// Reads a key through the node's cache of collections, in order to show the members at `positions`.
    package func readPage(
        _ get: GetRequest, positions: Range<Int>, timeout: TimeSpan, trace: TraceContext?
    ) -> EventLoopFuture<Result<ValuePage, Failure>> {
        let promise = self.loop.makePromise(of: Result<ValuePage, Failure>.self)
        let caller = self.caller
        self.loop.execute { caller.value.readPage(get, positions: positions, timeout: timeout, trace, promise) }
        return promise.futureResult
    }

    /// The cluster's time, by which keys and fields expire. It is at least as recent as the node's last reply to this client.
    package var clusterTime: WallTime { self.board.clusterTime }

    /// Whether this node and all its peers are known to sync each write before they acknowledge it.
    package func allNodesSync() -> EventLoopFuture<Bool> {
        let caller = self.caller
        return self.loop.submit { caller.value.allNodesSync }
    }

    /// Releases the lock that a get acquired under `id` (`GetRequest.lock`).
    package func release(_ id: RequestID) {
        let caller = self.caller
        self.loop.execute { caller.value.release(id) }
    }

    /// Registers a function that lists the network connections behind this local client, such as those of the HTTP
    /// listener, so that operators can see them. `clients` is called on the node's loop.
    package func show(clients: @escaping @Sendable () -> [ClientConnection]) {
        let caller = self.caller
        self.loop.execute { caller.value.clients = clients }
    }

    /// Returns a unique ID for a put or delete. It combines a random number and a counter, so it is also unique across
    /// processes.
    package func makeRequestID() -> RequestID {
        let sequence = self.sequence.wrappingAdd(1, ordering: .relaxed).newValue
        return RequestID(client: self.client, sequence: sequence)
    }
}

/// The part of a `LocalClient` that is confined to the shell's loop.
final class LocalCaller {
    private struct InFlight {
        let promise: EventLoopPromise<ClientResponse>
        let bytes: Int
        let started: Instant
        let operation: OperationKind
        let span: FileSpan?
    }

    /// The ID in the `ConnectionTable`, by which responses are routed to this caller.
    let id: UInt64
    let shell: NodeShell
    private let limits: LocalClientLimits
    private var inFlight = RequestSlots<InFlight>()
    private var inFlightCount = 0
    private var requestBytes = 0
    private var isClosed = false
    /// Lists the connections that this caller serves.
    var clients: () -> [ClientConnection] = { [] }

    init(id: UInt64, shell: NodeShell, limits: LocalClientLimits) {
        self.id = id
        self.shell = shell
        self.limits = limits
    }

    var loop: any EventLoop { self.shell.loop }
    /// The state that the shell publishes to code outside its loop.
    var board: StatsSnapshot { self.shell.board }
    var allNodesSync: Bool { self.shell.redis.allNodesSync }

    /// Sends `request` to the node. The promise is fulfilled once, on this loop.
    func submit(
        _ request: ClientRequest, timeout: TimeSpan, _ trace: TraceContext?, _ promise: EventLoopPromise<ClientResponse>
    ) {
        self.loop.preconditionInEventLoop()
        guard !self.isClosed else { return promise.succeed(.failed(.notMember)) }
        self.shell.readClock()
        let bytes = request.valueBytes
        let operation = OperationKind.of(request)
        let isFull =
            self.inFlightCount >= self.limits.requestsInFlightMax
            || self.requestBytes + bytes > self.limits.requestBytesMax
            || !self.shell.requests.admits(bytes)
        guard !isFull else {
            self.shell.counters.record(operation, .overloaded, took: .zero)
            return promise.succeed(.failed(.overloaded))
        }
        let span = trace.flatMap { self.shell.spans?.begin(operation, $0) }
        let entry = InFlight(
            promise: promise, bytes: bytes, started: self.shell.now.instant, operation: operation, span: span)
        self.inFlightCount += 1
        self.requestBytes += bytes
        self.shell.requests.count(bytes)
        let address = ReplyAddress(connection: self.id, request: self.inFlight.insert(entry))
        if let operation = request.keyOperation {
            self.shell.perform(operation, for: address, timeout: timeout, trace: span?.trace ?? trace)
        } else {
            self.shell.take(request, for: address, timeout: timeout, trace: span?.trace ?? trace)
        }
    }

    /// Reads a page of a collection's members. Each read for it goes through `submit`, so the same limits apply.
    func readPage(
        _ get: GetRequest, positions: Range<Int>, timeout: TimeSpan, _ trace: TraceContext?,
        _ promise: EventLoopPromise<Result<ValuePage, Failure>>
    ) {
        self.shell.redis.executor.readPage(get, positions: positions) { request, then in
            let answered = self.loop.makePromise(of: ClientResponse.self)
            answered.futureResult.assumeIsolated().whenSuccess(then)
            self.submit(request, timeout: timeout, trace, answered)
        } then: { result in
            promise.succeed(result)
        }
    }

    /// Releases the lock that a get acquired.
    func release(_ id: RequestID) {
        self.shell.readClock()
        self.shell.deliver(.release(id))
    }

    /// Fulfills the promise of one request.
    func reply(_ response: ClientResponse, to request: UInt64) {
        guard let entry = self.inFlight.take(request) else { return }
        let response = self.shell.bounded(response)
        self.inFlightCount -= 1
        self.requestBytes -= entry.bytes
        self.shell.requests.count(-entry.bytes)
        let span = self.shell.now.instant.since(entry.started)
        self.shell.counters.record(entry.operation, response, valueBytes: entry.bytes, took: span)
        entry.span?.end(with: response)
        self.shell.publishClusterTime()
        entry.promise.succeed(response)
    }

    /// Fails all pending requests with a timeout, because the node will not answer them.
    func close() {
        guard !self.isClosed else { return }
        self.isClosed = true
        let waiting = self.inFlight.takeAll()
        self.inFlightCount = 0
        self.shell.requests.count(-self.requestBytes)
        self.requestBytes = 0
        self.shell.changeCallers { $0.remove(self.id) }
        for entry in waiting {
            entry.span?.end(with: .failed(.timeout))
            entry.promise.succeed(.failed(.timeout))
        }
    }
}
