import GyreBase
import GyreData
import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
import Logging
import NIOCore
import NIOPosix

/// The world of the Redis layer in the server.
extension NodeShell: RedisHost {
    var instant: Instant { self.now.instant }
    var nodeID: NodeID { self.identity.node }
    var peerCount: Int { self.links.count }

    func ask(_ request: ClientRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void) {
        self.calls.ask(request, timeout: timeout, then: then)
    }

    func ask(_ request: TransactionRequest, then: @escaping (Failure?) -> Void) {
        self.calls.ask(request) { then(.of($0)) }
    }

    func count(_ shortfall: TransactionShortfall) { self.deliver(.shortfall(shortfall)) }

    func release(_ lock: RequestID) { self.deliver(.release(lock)) }
    func renew(_ lock: RequestID) { self.deliver(.renew(lock)) }
    func reportChanges(for span: TimeSpan) { self.deliver(.notify(span)) }

    func schedule(after span: TimeSpan, _ body: @escaping () -> Void) -> () -> Void {
        self.loop.assumeIsolated().scheduleTask(in: .nanoseconds(span.nanoseconds)) {
            self.readClock()
            body()
        }.cancel
    }

    func send(_ message: ByteBuffer, on channel: ByteBuffer, to node: NodeID?, format: FormatVersion) {
        for link in node.map({ self.links[$0].map { [$0] } ?? [] }) ?? self.links.all
        where link.version >= format.rawValue {
            if !link.send(.published(channel: channel, message: message)) { self.counters.peerMessagesDropped += 1 }
        }
    }

    func expect(values: Int, inPlaceOf old: Int) { self.coming.count(values, inPlaceOf: old) }

    func record(_ operation: OperationKind, _ response: ClientResponse?, isError: Bool, bytes: Int, took span: TimeSpan)
    {
        guard let response else { return self.counters.record(operation, isError ? .refused : .done, took: span) }
        self.counters.record(operation, response, valueBytes: bytes, took: span)
    }

    func warn(_ message: String, reason: String) { self.log.warning("\(message)", metadata: ["reason": "\(reason)"]) }

    // MARK: - Scripts

    func hash(ofScript body: ByteBuffer) -> String { ScriptHash.of(body) }
    func objection(toScript body: ByteBuffer) -> String? { LuaRunner.objection(to: body) }

    /// On another thread, which has the transaction meanwhile, and waits for what it asks of the loop.
    func run(
        _ script: Script, _ body: ByteBuffer, in execution: Execution,
        then: @escaping (Result<Reply, ReplyError>) -> Void
    ) {
        let (loop, hasSubscribers) = (self.loop, self.redis.hasSubscribers)
        let bound = NIOLoopBound((shell: self, execution: execution, then: then), eventLoop: loop)
        let session = ScriptSession(script) { names in
            let found = loop.flatSubmit {
                let promise = loop.makePromise(of: Result<[KeyState], Failure>.self)
                bound.value.shell.readClock()
                bound.value.execution.read(names) { promise.succeed($0) }
                return promise.futureResult
            }
            return (try? found.wait()) ?? .failure(.notMember)
        } subscribers: { channel in
            hasSubscribers ? (try? loop.submit { bound.value.shell.redis.subscribers(of: channel) }.wait()) ?? 0 : 0
        }
        let runner = LuaRunner(session)
        // Without a copy, or each script of a transaction would copy what those before it have changed.
        swap(&runner.session.transaction, &execution.transaction)
        NIOThreadPool.singleton.submit { _ in
            let result = runner.run(body)
            loop.execute {
                bound.value.shell.readClock()
                swap(&runner.session.transaction, &bound.value.execution.transaction)
                bound.value.then(result)
            }
        }
    }
}
