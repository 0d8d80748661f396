import GyreBase
import GyreCausality
import GyreExecutor
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreRing
import Logging
import NIOCore

/// The server's implementation of the services that the Redis layer needs.
extension NodeShell: RedisHost {
    var instant: Instant { self.now.instant }
    var nodeID: NodeID { self.identity.node }
    var lastFlush: Instant? { self.node.lastFlush }
    var lastLargeTransaction: Instant? { self.node.lastLargeTransaction }
    var peerCount: Int { self.links.count }
    var shedsClients: Bool { self.node.health.shedsClients }
    var isIsolated: Bool { self.node.health.fault == .isolated }
    var isNormalMember: Bool { self.node.membership.me.state == .normal }
    var majority: Int { self.node.quorum.majority }
    var nodesNeeded: Int { self.withNode { $0.neededToList(Database.buckets[0]) } }

    func hasLink(to node: NodeID) -> Bool { self.links[node] != nil }
    func isMember(_ node: NodeID) -> Bool { self.member(node)?.state != .removed }

    var ringMembers: [NodeID] { self.node.ring.members.map(\.node) }
    var memberCount: Int { self.node.ring.members.count }
    var routingStamp: UInt64 { self.node.routingStamp }
    func canReach(_ node: NodeID) -> Bool { self.node.canReach(node) }
    func isPrompt(_ node: NodeID) -> Bool { self.node.isPrompt(node) }
    func reachableOwners(of name: ObjectName) -> [NodeID] { self.node.reachableOwners(of: name) }

    func ask(_ request: ClientRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void) {
        self.calls.ask(request, timeout: timeout, then: then)
    }

    func ask(
        _ request: ClientRequest, timeout: TimeSpan, trace: TraceContext?, then: @escaping (ClientResponse) -> Void
    ) {
        self.calls.ask(request, timeout: timeout, trace: trace, then: then)
    }

    func ask(_ request: TransactionRequest, then: @escaping (Failure?) -> Void) {
        self.calls.ask(request) { then(.of($0)) }
    }

    func readRound(_ names: [ObjectName], each: @escaping (Int, ClientResponse) -> Void) {
        self.calls.readRound(names, each: each)
    }

    func countNotAtomic() { self.deliver(.notAtomic) }

    func mayHaveKeys(in bucket: ByteBuffer) -> Bool { self.withNode { $0.mayHaveKeys(in: bucket) } }
    func failure(toList bucket: ByteBuffer) -> Failure? { self.withNode { $0.failure(toList: bucket) } }
    func isFirstOwner(of name: ObjectName) -> Bool { self.withNode { $0.isFirstOwner(of: name) } }
    var sealingTable: SealingTable? { self.node.sealingTable }
    func safeWrites(like name: ObjectName) -> QuorumSize { self.withNode { $0.safeWrites(like: name) } }
    func hasSlowOwner(_ name: ObjectName) -> Bool { self.withNode { $0.hasSlowOwner(name) } }
    func needsSlowOwner(_ names: [ObjectName]) -> Bool { self.withNode { $0.needsSlowOwner(names) } }

    func hasQuorum(for name: ObjectName, writes: QuorumSize) -> Bool {
        self.withNode { $0.hasQuorum(for: name, writes: writes) }
    }

    func release(_ lock: RequestID) { self.deliver(.release(lock)) }
    func renew(_ lock: RequestID) { self.deliver(.renew(lock)) }
    func reportChanges(for span: TimeSpan) { self.deliver(.notify(span)) }
    func reportStoredChanges(_ isOn: Bool) { self.deliver(.reportStored(isOn)) }

    func schedule(after span: TimeSpan, _ body: @escaping () -> Void) -> () -> Void {
        self.loop.assumeIsolated().scheduleTask(in: .nanoseconds(span.nanoseconds)) {
            self.readClock()
            body()
        }.cancel
    }

    func collectionLimits(in bucket: ByteBuffer) -> CollectionLimits {
        self.withNode { $0.collectionLimits(in: bucket) }
    }

    func defaultTTL(in bucket: ByteBuffer) -> UInt64? { self.withNode { $0.defaultTTL(in: bucket) } }
    func takeExpiredHashes() -> [ObjectName] { self.withNode { $0.takeExpiredHashes() } }

    func send(_ message: RedisMessage, to node: NodeID?) {
        for link in node.map({ self.links[$0].map { [$0] } ?? [] }) ?? self.links.all {
            if !link.send(.redis(message)) { self.counters.peerMessagesDropped += 1 }
        }
    }

    func expect(values: Int, inPlaceOf old: Int) { self.coming.count(values, inPlaceOf: old) }

    func record(_ operation: OperationKind, _ response: ClientResponse?, isError: Bool, bytes: Int, took span: TimeSpan)
    {
        guard let response else { return self.counters.record(operation, isError ? .refused : .done, took: span) }
        self.counters.record(operation, response, valueBytes: bytes, took: span)
    }

    func warn(_ message: String, reason: String) { self.log.warning("\(message)", metadata: ["reason": "\(reason)"]) }
}
