import GyreBase
import GyreCausality
import GyreExecutor
import GyreMembership
package import GyreMessages
import GyreNode
import GyreRedis
import NIOCore

/// HTTP and native clients, which send key operations for the same counters and collections that Redis clients use.
/// They record their replies in the same history, so INV 19 and INV 20 cover them.
extension SimWorld {
    /// The TTL for keys and fields. It is longer than all clock jumps of a run combined, so nothing may expire.
    private static let timeToLiveSeconds: UInt64 = 10 * 365 * 86_400
    /// The maximum number of nodes that a client tries when its operation fails without effect.
    private static let operationAttemptsMax = 3

    /// Sometimes sends a key operation. None is sent to older nodes or in runs with an injected bug, so that the saved
    /// seeds of those runs keep their behavior.
    func sendKeyOperation() {
        guard self.options.plantedBug == nil, self.redis.operationRandom.chance(1, in: 3),
            let host = self.drawOperationHost()
        else { return }
        switch self.redis.operationRandom.below(10) {
        case 0..<3: self.count(.increment(by: 1), on: self.drawKey(among: RedisHistory.counters), at: host)
        case 3:
            let edit = MemberEdit.increment(field: ByteBuffer(string: RedisHistory.sum), by: 1)
            self.count(.change(CollectionChange(edits: [edit])), on: "hash", at: host)
        case 4..<8: self.addMember(to: self.drawKey(among: RedisHistory.collections), at: host)
        case 8: self.removeMember(from: self.drawKey(among: ["set", "hash", "sorted"]), at: host)
        default:
            // Set a TTL, so that later operations on the key depend on the time.
            let key = self.drawKey(among: [RedisHistory.counters[0], "set"])
            host.connect().send(["EXPIRE \(key) \(Self.timeToLiveSeconds)"]) { _ in }
        }
    }

    private func drawKey(among keys: [String]) -> String {
        keys[Int(self.redis.operationRandom.below(UInt64(keys.count)))]
    }

    /// Picks a random node. Returns nil if it is down.
    private func drawOperationHost() -> SimRedisHost? {
        let machine = self.nodes[Int(self.redis.operationRandom.below(UInt64(self.plan.machineCount)))]
        return machine.incarnation?.redis
    }

    /// Sends an increment, which must count at most once however often the client retries it.
    private func count(_ operation: KeyOperation, on key: String, at host: SimRedisHost) {
        self.redis.counts[key, default: .init()].possible += 1
        self.send(operation, on: key, at: host) { response in
            if response.isApplied { self.redis.counts[key]?.acknowledged += 1 }
            if response.isWithoutEffect { self.redis.counts[key]?.possible -= 1 }
        }
    }

    private func addMember(to key: String, at host: SimRedisHost) {
        let member = self.newMember(of: key)
        let text = ByteBuffer(string: "\(member)")
        let expiry = host.clusterTime.milliseconds + Self.timeToLiveSeconds * 1_000
        let edit: MemberEdit =
            switch key {
            case "set": .add(text)
            case "hash": .put(field: text, value: text, expiry: expiry)
            case "sorted": .score(member: text, Double(member))
            default: .push(text, isFront: false)
            }
        self.send(.change(CollectionChange(edits: [edit])), on: key, at: host) { response in
            self.redis.members[key]?[member].isAdded = response.isApplied
        }
    }

    /// Removes a member. The reply does not say whether the member was found, so it is only marked as possibly removed.
    private func removeMember(from key: String, at host: SimRedisHost) {
        guard let member = self.redis.members[key]?.firstIndex(where: { $0.isAdded && !$0.mayBeGone }) else { return }
        self.redis.members[key]?[member].mayBeGone = true
        self.send(.change(CollectionChange(edits: [.remove(ByteBuffer(string: "\(member)"))])), on: key, at: host) {
            _ in
        }
    }

    /// Sends an operation with random options, and retries on other nodes as the Swift client would. `then` gets the
    /// last reply.
    private func send(
        _ operation: KeyOperation, on key: String, at host: SimRedisHost, attempt: Int = 1,
        then: @escaping (ClientResponse) -> Void
    ) {
        guard let name = RedisHistory.name(key) else { return }
        var request = KeyOperationRequest(operation, on: name)
        if case .change = operation { request.takesLock = self.redis.operationRandom.chance(1, in: 2) }
        if !request.takesLock, self.redis.operationRandom.chance(1, in: 4) {
            request.reads = .one
            request.writes = .one
        }
        request.readTimeoutMilliseconds = 1_000
        host.service.executor.perform(request, timeout: .seconds(2)) { response in
            guard response.isWithoutEffect, attempt < Self.operationAttemptsMax, self.isServing,
                let next = self.drawOperationHost()
            else { return then(response) }
            self.send(operation, on: key, at: next, attempt: attempt + 1, then: then)
        }
    }
}

extension ClientResponse {
    /// Whether this reply to a key operation acknowledges it.
    fileprivate var isApplied: Bool {
        if case .operated(let outcome) = self { outcome != .readTimedOut } else { false }
    }

    /// Whether this reply to a key operation says that nothing was changed.
    fileprivate var isWithoutEffect: Bool {
        switch self {
        case .operated(.readTimedOut): true
        case .failed(let failure): !ExecutionError.failed(failure).isUncertain
        default: false
        }
    }
}

extension SimRedisHost {
    /// Sends a request to the node. `trace` is ignored, because simulated clients start no traces.
    func ask(
        _ request: ClientRequest, timeout: TimeSpan, trace: TraceContext?, then: @escaping (ClientResponse) -> Void
    ) {
        self.ask(request, timeout: timeout, then: then)
    }
}

extension RedisCluster {
    /// Hands a key operation to the executor of a node, and returns its reply; nil if there is none within a minute.
    package func perform(_ request: KeyOperationRequest, at node: Int = 0) throws -> ClientResponse? {
        var response: ClientResponse?
        self.world.nodes[node].incarnation?.redis?.service.executor.perform(request, timeout: .seconds(3)) {
            response = $0
        }
        try self.wait(.seconds(60)) { response != nil }
        return response
    }
}
