import GyreBase
import GyreNode
import GyreRedis
import Logging
import NIOCore

/// Shutting down a node.
extension NodeShell {
    struct StopState {
        var deadline: Instant
        /// When the node begins to refuse new requests, even if Redis clients are still waiting for replies.
        let drainAt: Instant
        var isDraining = false
        var drainedAt: Instant?
        /// When a peer last had requests that may still have been on their way.
        var awaitedAt = Instant.start
        var isAtRest = false
        var isComplete = false
    }

    /// Gives up the node's slots before a graceful stop. `done` succeeds once Redis Cluster clients have had time to
    /// follow its redirections.
    func handOverSlots(_ done: EventLoopPromise<Void>) {
        _ = self.orchestration.noteStopping()
        self.redis.handOverSlots()
        if self.redis.isHandingOverSlots { self.log.info("redirecting Redis Cluster clients before stopping") }
        func check() {
            guard !self.isOver, self.redis.isHandingOverSlots else { return done.succeed() }
            _ = self.schedule(after: .milliseconds(50), check)
        }
        check()
    }

    /// Begins a graceful stop. The node first answers the pending commands of Redis clients and closes their
    /// connections. It then refuses new requests, finishes those in flight, and stops. Further calls have no effect.
    ///
    /// A Redis client knows no other node, so it would report a refusal to its application, whereas it recovers from a
    /// lost connection by itself. Native clients retry a refused request on another node.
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

    /// Answers and disconnects the Redis clients of a node that is leaving its cluster. Returns true once all are gone,
    /// so that the node may refuse requests.
    ///
    /// No supervisor is waiting to kill this node, so commands get their full timeout. A connection that takes longer
    /// is closed without a reply.
    func dismissRedisClients() -> Bool {
        guard let since = self.departingSince else {
            if self.orchestration.isLeavingUnnoticed || self.redis.isHandingOverSlots { return false }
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

    /// Called when the node has answered all requests and accepts no more.
    func noteDrained() {
        self.stop?.drainedAt = self.now.instant
        for case .native(let connection) in self.connections.all { connection.sayGoodbye() }
    }

    /// The extra time that a stop allows for transactions and scripts that would otherwise be left half written.
    private static let writesTimeout = TimeSpan.seconds(8)

    /// The last part of a stop, which is kept for saving state even if a peer has not confirmed the stop.
    private static let restTime = TimeSpan.seconds(1)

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
        let isAwaited = now.advanced(by: Self.restTime) < stop.deadline && self.node.isAwaitedByPeers
        let awaitedAt = isAwaited ? now : stop.awaitedAt
        self.stop?.awaitedAt = awaitedAt
        let farewellIsOver = stop.drainedAt.map { now.since(max($0, awaitedAt)) >= self.limits.farewell } ?? false
        guard (farewellIsOver && isQuiet) || now >= stop.deadline else { return }
        if farewellIsOver, !stop.isAtRest, now < stop.deadline {
            // As the last write, save the state that would be expensive to recompute at the next start.
            self.stop?.isAtRest = true
            return self.deliver(.rest)
        }
        if stop.drainedAt == nil {
            self.log.warning("stopping with requests still in flight", metadata: ["in_flight": "\(self.inFlight)"])
        }
        self.finish(.success(()))
    }

    /// Stops the node at once, and completes `ended` with `result`.
    func finish(_ result: Result<Void, any Error>) {
        if self.stop == nil { self.stop = StopState(deadline: self.now.instant, drainAt: self.now.instant) }
        guard self.stop?.isComplete == false else { return }
        self.stop?.isComplete = true
        self.isServing = true
        self.isReady = true
        // Only the first of these has an effect. A start that ends in a restart for a repair has not failed.
        if self.repair.isRestarting { self.serving.succeed() }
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
