import GyreBase
import GyreNode
import GyreRedis
import Logging
import NIOCore

/// The end of a node.
extension NodeShell {
    struct StopState {
        var deadline: Instant
        /// When the node refuses what is new, whoever still waits for an answer.
        let drainAt: Instant
        var isDraining = false
        var drainedAt: Instant?
        var isAtRest = false
        var isComplete = false
    }

    /// Answers Redis clients what they have asked and closes their connections; then refuses what is new, finishes what is in flight,
    /// and ends. Again asked, it goes on with the first stop.
    ///
    /// A Redis client knows no other node, so a refusal would be an error to whoever uses it, while it deals with a lost connection by
    /// itself. Clients that speak Gyre's own protocol take a refusal elsewhere.
    func beginStop() {
        self.loop.preconditionInEventLoop()
        guard self.stop == nil else { return }
        self.clock = self.clock.synchronized()
        let drainDelay = self.limits.drainTimeout / 2
        self.stop = StopState(
            deadline: self.now.instant.advanced(by: self.limits.drainTimeout),
            drainAt: self.now.instant.advanced(by: drainDelay))
        self.log.info("stopping", metadata: ["in_flight": "\(self.inFlight)"])
        self.finishRedisClients()
        self.continueStop()
    }

    /// The same for the Redis clients of a node that leaves its cluster; says whether all are gone, so that it may refuse requests.
    ///
    /// Nobody waits to kill this node, so commands get their whole time. A connection that takes longer is closed without an answer.
    func dismissRedisClients() -> Bool {
        guard let since = self.departingSince else {
            self.departingSince = self.now.instant
            self.finishRedisClients()
            return false
        }
        let (waited, isAmidWrites) = (self.now.instant.since(since), self.redis.isAmidWrites)
        guard isAmidWrites || self.isAwaitedByRedisClients else { return true }
        if waited < self.limits.respTimeout { return false }
        if isAmidWrites, waited < self.limits.respFarewell { return false }
        for case .resp(let connection) in self.connections.all { connection.close() }
        return true
    }

    private func finishRedisClients() {
        self.redis.onStopping()
        for case .resp(let connection) in self.connections.all { connection.finish() }
    }

    /// The node has answered everybody, and takes nothing more.
    func noteDrained() {
        self.stop?.drainedAt = self.now.instant
        for case .native(let connection) in self.connections.all { connection.sayGoodbye() }
    }

    /// How much longer a stop waits for transactions and scripts that it would leave half written.
    private static let writesTimeout = TimeSpan.seconds(8)

    private var isAwaitedByRedisClients: Bool {
        self.connections.all.contains {
            if case .resp(let connection) = $0 { !connection.isClosing || !connection.isAnswered } else { false }
        }
    }

    func continueStop() {
        guard let stop = self.stop, !stop.isComplete else { return }
        let now = self.now.instant
        guard stop.isDraining else {
            if self.isAwaitedByRedisClients, now < stop.drainAt { return }
            if self.redis.isAmidWrites, now < stop.drainAt.advanced(by: Self.writesTimeout) {
                self.stop?.deadline = max(stop.deadline, now.advanced(by: self.limits.drainTimeout / 2))
                return
            }
            self.stop?.isDraining = true
            return self.deliver(.drain)
        }
        let isQuiet = self.storageInFlight == 0 && self.storageBatch.isEmpty
        let farewellIsOver = stop.drainedAt.map { now >= $0.advanced(by: self.limits.farewell) } ?? false
        guard (farewellIsOver && isQuiet) || now >= stop.deadline else { return }
        if farewellIsOver, !stop.isAtRest, now < stop.deadline {
            // The last thing written: what would be costly to find out at the next start.
            self.stop?.isAtRest = true
            return self.deliver(.rest)
        }
        if stop.drainedAt == nil {
            self.log.warning("stopping with requests still in flight", metadata: ["in_flight": "\(self.inFlight)"])
        }
        self.finish(.success(()))
    }

    /// Ends the node at once, and says why to whoever waits for the end.
    func finish(_ result: Result<Void, any Error>) {
        if self.stop == nil { self.stop = StopState(deadline: self.now.instant, drainAt: self.now.instant) }
        guard self.stop?.isComplete == false else { return }
        self.stop?.isComplete = true
        self.isServing = true
        self.isReady = true
        // Says nothing more to whoever was told that it serves.
        if case .failure(let error) = result { self.serving.fail(error) }
        self.serving.fail(ServerError.storage("the node was stopped before it was ready"))
        self.tickTask?.cancel()
        self.sampleTask?.cancel()
        self.flush()
        for caller in self.connections.all { caller.close() }
        self.spans?.close()
        for link in self.links.all { link.close() }
        for link in self.linksByAddress.values { link.close() }
        for link in self.regions.links.values { link.end() }
        self.ended.completeWith(result)
    }
}
