import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import NIOCore

/// Requests that arrive before a node has connected to its peers (docs/ARCHITECTURE.md#the-node).
extension Node {
    /// Begins a request from a client or a peer, or queues it until the nodes that it needs are connected.
    mutating func receive(_ request: ClientRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        guard self.startup.phase != .over, self.needsConnections(request, target) else {
            return self.onRequest(request, target, timeout: timeout)
        }
        guard self.inFlight < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return self.answer(target, .failed(.overloaded))
        }
        let span = min(max(timeout, .milliseconds(1)), self.options.timeoutMost)
        self.startup.append(
            StartupQueue.Entry(
                request: request, target: target, trace: self.traces.incoming,
                releaseAt: self.now.instant.advanced(by: span / 4 * 3), deadline: self.now.instant.advanced(by: span)))
    }

    /// Begins the queued requests that need not or cannot wait any longer. Called with every tick.
    mutating func continueStartup() {
        guard self.startup.phase != .over else { return }
        let now = self.now.instant
        for entry in self.startup.takeForReview(at: now) {
            if now >= entry.deadline {
                // The process was paused, and the client has given up.
                self.counters.timeouts += 1
                self.answer(entry.target, .failed(.timeout))
            } else if self.startup.phase != .over, now < entry.releaseAt,
                self.needsConnections(entry.request, entry.target)
            {
                self.startup.append(entry)
            } else {
                self.traces.incoming = entry.trace
                self.onRequest(entry.request, entry.target, timeout: entry.deadline.since(now))
                self.traces.incoming = nil
            }
        }
    }

    /// Whether a transaction on these keys needs an owner that has not been connected yet.
    mutating func needsConnections(toLock names: [ObjectName]) -> Bool {
        guard self.startup.phase != .over else { return false }
        let majority = self.quorums.each(\.majority)
        return names.contains { name in
            if self.awaitsLinks(toWrite: name.bucket) { return true }
            let needed = self.standardWrites(of: name.bucket).raised(to: self.overlap(in: name.bucket))
            return self.expectsOwners(of: name, needed: needed.raised(to: majority))
        }
    }

    private mutating func needsConnections(_ request: ClientRequest, _ target: ReplyTarget) -> Bool {
        guard !self.isNoMember else { return false }
        if case .peer = target {
            // Of the requests from peers, only clears wait. For the others, it is faster if the sender tries another
            // owner.
            guard case .admin(.clear) = request else { return false }
        }
        switch request {
        case .get(let get):
            if let id = get.lock, self.transactions.requests[id] != nil { return false }
            if get.lock != nil, self.awaitsLinks(toWrite: get.name.bucket) { return true }
            return self.awaitsBacklogs || self.needsOwners(request, of: get.name, locks: get.lock != nil)
        case .write(let write):
            // A locked write never waits here, because its lock could expire in the meantime.
            guard !self.isLocked(request) else { return false }
            return self.startup.wouldOvertake(request) || self.delaysWrites
                || self.awaitsLinks(toWrite: write.name.bucket)
                || self.needsOwners(request, of: write.name, locks: false)
        case .list(let list): return self.awaitsBacklogs || self.expectsOwners(toList: list.bucket)
        case .query(let query): return self.awaitsBacklogs || self.expectsOwners(toList: query.range.bucket)
        case .admin(let admin): return self.needsConnections(admin)
        }
    }

    private mutating func needsConnections(_ request: AdminRequest) -> Bool {
        let isConnecting = self.startup.phase == .connecting
        let expectsMembers = isConnecting && self.ring.members.contains { self.startup.expects($0.node) }
        switch request {
        case .clear(let clear): return self.expectsOwners(toList: clear.bucket)
        case .moment, .cut(.take): return expectsMembers || self.expectsOwners(toList: nil)
        case .relay(let node, _): return isConnecting && self.startup.expects(node)
        case .ring(let ring): return expectsMembers && ring != .report
        case .changes, .explain, .repair, .access(.setMode): return expectsMembers
        case .status, .locate, .repairCounts, .repairCancel, .bucketList, .bucketShow, .bucketSet, .cut,
            .access, .inquire, .changeRegions, .regionBarrier, .strictRedis, .keyCounts, .takeoverView,
            .transact, .operate, .login:
            return false
        }
    }

    /// Once the disk is confirmed, the return to the earlier author ID takes only a sync.
    private var delaysWrites: Bool {
        self.awaitsAuthor && (self.startup.phase == .connecting || self.isDiskConfirmedByAll && !self.isLinked)
    }

    private mutating func needsOwners(_ request: ClientRequest, of name: ObjectName, locks: Bool) -> Bool {
        guard let needs = self.needed(by: request) else { return false }
        let isConnecting = self.startup.phase == .connecting
        if locks, self.delaysWrites { return true }
        // Wait for all live owners: the write after the lock cannot wait, and its W is not known yet.
        if locks, isConnecting,
            self.allOwners(of: name.token).contains(where: { self.startup.expects($0) && self.membership.isAlive($0) })
        {
            return true
        }
        let needed = locks ? needs.all.raised(to: self.quorums.each(\.majority)) : needs.all
        let usesFallbacks =
            !isConnecting && self.peers.reachable.count >= needs.all.most && self.allowsFallbacks(in: name.bucket)
            && !self.usesBallots(in: name.bucket)
        return self.expectsOwners(of: name, needed: usesFallbacks ? needs.primaries : needed)
    }

    /// Whether too few owners of a key are reachable, and the first connection to another one is still expected.
    private mutating func expectsOwners(of name: ObjectName, needed: Needed) -> Bool {
        let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
        return !needed.tally(self.reachablePlaces(replicas), in: replicas.lists).isEnough
            && replicas.owners.contains { self.startup.expects($0) }
    }

    /// Whether any partition has too few reachable owners for a listing while a first connection is still expected.
    private mutating func expectsOwners(toList bucket: ByteBuffer?) -> Bool {
        guard self.ring.members.contains(where: { self.startup.expects($0.node) }) else { return false }
        let needed = self.neededToList(bucket)
        return (0..<self.options.partitionCount).contains { index in
            let owners = self.ring.owners(of: PartitionID(index: index))
            return owners.count { self.isReachable($0) } < needed && owners.contains { self.startup.expects($0) }
        }
    }
}
