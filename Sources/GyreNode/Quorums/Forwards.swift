import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage

/// Requests that this node passes to an owner of their key.
extension Node {
    /// A forwarded read that has no answer after this time is also sent to a second owner.
    private static let forwardHedgeDelay = TimeSpan.milliseconds(50)
    /// A write that blocks later writes is abandoned if its coordinator has not finished any write for this long.
    private static let blockingWriteMax = TimeSpan.milliseconds(750)

    /// Forwards the request to the first reachable owner, or otherwise to a fallback. A request that a peer forwarded
    /// is not forwarded again, unless `delegate` names the owner that should take it over.
    mutating func forward(
        _ request: ClientRequest, _ target: ReplyTarget, replicas: ReplicaSet, needed: UInt8, deadline: Instant,
        besides refuser: NodeID? = nil, isRefuserFull: Bool = false, delegate: NodeID? = nil
    ) {
        if self.gaps.hasGaps, let name = request.name, self.isLostEverywhere(name.token) {
            return self.answer(target, .failed(.corrupt))
        }
        let isFull = self.disk.refuses(request)
        if case .peer(let node, _) = target, delegate == nil {
            if isFull { return self.answer(target, .failed(.diskFull)) }
            // Either this node or the sender has an outdated ring.
            self.visit(.foreignRequestRefused)
            self.tellRing(to: node, wantsRest: true)
            return self.answer(target, .failed(.notMember))
        }
        let now = self.now.instant
        guard let owner = delegate ?? self.coordinator(among: replicas, for: target, besides: refuser) else {
            if isRefuserFull || isFull && replicas.place(of: self.me) != nil {
                return self.answer(target, .failed(.diskFull))
            }
            self.counters.unavailable += 1
            return self.answer(target, .failed(.unavailable(needed: needed, got: 0)))
        }
        let isWrite = if case .get = request { false } else { true }
        var position: UInt64?
        if case .client = target, case .write(let write) = request, delegate == nil {
            let isLong = request.valueBytes >= PeerMessage.longBytes
            position = self.forwarding.admit(write.name, to: owner, isLong: isLong) {
                guard refuser == nil else { return nil }
                return .init(request: request, target: target, replicas: replicas, needed: needed, deadline: deadline)
            }
            guard position != nil else { return }
        }
        // Only a client's write may be delegated, and only once. A locked write must stay with the owners of its lock.
        let sent = request.delegable(position != nil)
        let latest = isWrite ? now.advanced(by: self.options.resendMost) : deadline
        var resendAt = min(self.now.halfWay(to: deadline), latest)
        // A long transfer is slow rather than lost, and repeating it would only delay it.
        var isLong = TimeSpan.transfer(ofBytes: request.valueBytes) > .zero
        if case .get(let get) = request, get.journal == .whole { isLong = true }
        if isLong { resendAt = .distantFuture }
        let hedgeAt = isWrite || isLong || refuser != nil ? .distantFuture : now.advanced(by: Self.forwardHedgeDelay)
        let tag = self.forwards.insert(
            ForwardOperation(
                target: target, request: sent, to: owner, isSecond: refuser != nil, started: now, deadline: deadline,
                resendAt: resendAt, lookAt: now.advanced(by: QuietPeers.checkInterval), hedgeAt: hedgeAt,
                position: position, isWrite: isWrite, needed: needed, generation: self.ringChange.generation,
                isDelegated: delegate != nil))
        // `requestLog` tracks only writes of clients and peers. Locks and `SetQueue`s detect duplicates themselves.
        if delegate != nil, target.isClientOrPeer, case .write(let write) = request {
            self.requestLog.delegate(write.id)
        }
        self.traces.keep(tag)
        self.counters.forwards += 1
        if !isWrite { self.forwarding.noteRead() }
        if let name = request.name, request.valueBytes <= Self.timedBytesMax {
            self.time(isWrite ? .write : .read, tag, of: name, at: owner)
        }
        self.sendForward(tag, to: owner, sent, deadline: deadline)
    }

    /// Returns the preferred remote coordinator for a request.
    private func coordinator(among replicas: ReplicaSet, for target: ReplyTarget, besides other: NodeID?) -> NodeID? {
        let candidates = self.coordinators(among: replicas, for: target, besides: other)
        return candidates.first { !self.peers.quiet.contains($0) } ?? candidates.first
    }

    /// The other nodes that could coordinate a request. A slow owner comes after the other owners, but before
    /// fallbacks.
    func coordinators(among replicas: ReplicaSet, for target: ReplyTarget, besides other: NodeID?) -> [NodeID] {
        var candidates: [NodeID] = []
        candidates.reserveCapacity(replicas.readPlaces.count)
        func add(_ places: SlotSet) {
            for place in places.intersection(replicas.readPlaces) {
                let node = replicas.node(at: place)
                if node != self.me, node != other, self.isReachable(node) { candidates.append(node) }
            }
        }
        add(replicas.primaries)
        candidates = self.slowestLast(candidates)
        add(replicas.replaced)
        if case .lock(let tag) = target, let index = self.locks.index(of: tag) {
            // Prefer owners that granted the lock. On others, the write could deadlock with a waiting transaction.
            let granting = self.locks[index].owners
            // A write with a ballot must first be stored on an owner that granted its lock.
            let others = self.locks[index].strict == nil ? candidates.filter { !granting.contains($0) } : []
            candidates = candidates.filter(granting.contains)
            if let context = RecordRules.longContext(of: self.locks[index].read.record),
                let preferred = candidates.firstIndex(where: { self.isPreferredCoordinator($0, for: context) })
            {
                candidates.swapAt(0, preferred)
            }
            candidates += others
        }
        return candidates
    }

    @discardableResult
    private mutating func endForward(_ index: Int, refusal: Failure? = nil) -> ForwardOperation {
        let operation = self.forwards.remove(index)
        self.forwarding.end(operation, refusal: refusal)
        if operation.isDelegated { self.endDelegation(operation, .failed(operation.unanswered)) }
        return operation
    }

    /// Remembers the first outcome of a delegated write, so that a client's retry does not apply it again.
    private mutating func endDelegation(_ operation: ForwardOperation, _ response: ClientResponse) {
        guard case .write(let write) = operation.request else { return }
        self.requestLog.endDelegation(of: write.id, response, at: self.now.instant)
    }

    /// Forwards the writes that have waited for other writes of their key.
    mutating func sendReleasedWrites() {
        let released = self.forwarding.takeReleased()
        for write in released.refused {
            if write.isOvertaken || self.now.instant >= write.operation.deadline {
                self.answer(write.operation.target, .failed(write.failure))
            } else {
                self.retryElsewhere(write.operation, after: write.failure)
            }
        }
        for write in released.delayed {
            guard self.now.instant < write.deadline else {
                self.counters.unavailable += 1
                self.answer(write.target, .failed(.unavailable(needed: write.needed, got: 0)))
                continue
            }
            self.forward(
                write.request, write.target, replicas: write.replicas, needed: write.needed, deadline: write.deadline)
        }
    }

    /// Sends a slow read to a second owner as well. The first answer is used.
    private mutating func hedgeForward(_ index: Int) {
        self.forwards[index].hedgeAt = .distantFuture
        let operation = self.forwards[index]
        guard let name = operation.request.name else { return }
        let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: true)
        guard let second = self.coordinator(among: replicas, for: operation.target, besides: operation.to),
            !self.isAvoided(second), self.forwarding.takeHedge()
        else { return }
        self.forwards[index].hedge = second
        self.counters.forwardHedges += 1
        self.sendForward(self.forwards.tag(index), to: second, operation.request, deadline: operation.deadline)
    }

    /// Whether this write blocks later writes to its key although its coordinator has stopped completing writes.
    private func blocksInVain(_ operation: ForwardOperation) -> Bool {
        guard operation.isWrite, self.now.instant.since(operation.started) >= Self.blockingWriteMax,
            self.isAvoided(operation.to), let name = operation.request.name
        else { return false }
        let isBlocking =
            if case .setQueue = operation.target { !(self.ballots.sets.queues[name]?.waiting.isEmpty ?? true) } else {
                operation.position != nil && self.forwarding.holdsWrites(of: name)
            }
        return isBlocking && self.hasStoppedWriting(operation.to, for: Self.blockingWriteMax)
    }

    /// Sends a client's request or an internal request to `node`, without resending it or trying another node.
    mutating func handOver(_ request: ClientRequest, _ target: ReplyTarget, to node: NodeID, deadline: Instant) {
        let tag = self.forwards.insert(
            ForwardOperation(
                target: target, request: request, to: node, isSecond: true, started: self.now.instant,
                deadline: deadline, resendAt: .distantFuture, isWrite: false, needed: 1,
                generation: self.ringChange.generation))
        self.sendForward(tag, to: node, request, deadline: deadline)
    }

    private mutating func sendForward(_ tag: UInt64, to owner: NodeID, _ request: ClientRequest, deadline: Instant) {
        let left = max(1, deadline.since(self.now.instant).wholeMilliseconds)
        self.send(owner, .forward(tag: tag, timeoutMilliseconds: UInt32(clamping: left), request))
    }

    /// Stops writes from being resent to `node` after its connection was replaced. The peer may have restarted, and
    /// would then not recognize them as duplicates. An answer may still arrive.
    mutating func keepFromResending(to node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.forwards.indices(into: &self.found) { $0.isWrite && $0.to == node }
        for index in self.found { self.forwards[index].resendAt = .distantFuture }
    }

    /// Ends forwarded requests that are past their deadline, and resends those that are unanswered after half their
    /// timeout. The first answer may have been lost because the return connection was not open yet. The owner
    /// recognizes a resent write by its `RequestID`, because an unchanged connection means that it has not restarted.
    mutating func expireForwards() {
        let now = self.now
        self.found.removeAll(keepingCapacity: true)
        self.forwards.indices(into: &self.found) {
            now.instant >= min($0.resendAt, $0.lookAt, $0.hedgeAt, $0.deadline)
        }
        let late = self.found
        for index in late {
            guard now.instant >= self.forwards[index].deadline else {
                if now.instant >= self.forwards[index].hedgeAt { self.hedgeForward(index) }
                if now.instant >= self.forwards[index].lookAt, self.passByQuietOwner(index) { continue }
                guard now.instant >= self.forwards[index].resendAt else { continue }
                self.forwards[index].resendAt = .distantFuture
                self.forwards[index].wasSentAgain = true
                let operation = self.forwards[index]
                self.sendForward(
                    self.forwards.tag(index), to: operation.to, operation.request, deadline: operation.deadline)
                continue
            }
            let operation = self.endForward(index)
            self.counters.timeouts += 1
            self.noteSlow(operation, isDone: false)
            self.answer(operation.target, .failed(.timeout))
        }
    }

    /// Stops waiting for an owner that has sent no messages at all to this node. A read is retried at one other owner,
    /// and a write fails with an unknown outcome. Returns false if the request keeps waiting.
    private mutating func passByQuietOwner(_ index: Int) -> Bool {
        let operation = self.forwards[index]
        let now = self.now.instant
        self.forwards[index].lookAt = now.advanced(by: QuietPeers.checkInterval)
        let span = self.peers.quiet.look(at: operation.to, now)
        if operation.isWrite || operation.isSecond {
            guard span >= QuietPeers.most || self.blocksInVain(operation) else { return false }
            self.endForward(index)
            self.counters.timeouts += 1
            self.noteSlow(operation, isDone: false)
            self.answer(operation.target, .failed(operation.unanswered))
            return true
        }
        guard span >= QuietPeers.checkInterval, let name = operation.request.name else { return false }
        self.endForward(index)
        self.forward(
            operation.request, operation.target,
            replicas: self.replicaSet(of: name.token, isSloppy: false, isRead: true), needed: operation.needed,
            deadline: operation.deadline, besides: operation.to)
        return true
    }

    /// Handles the response to a forwarded request.
    mutating func onForwarded(from node: NodeID, _ tag: UInt64, _ response: ClientResponse) {
        if tag == Takeover.tag { return self.noteView(response, from: node) }
        let kind = OperationKind(tag: tag)
        if kind == .list || kind == .clear { return self.onKeyCounts(from: node, tag, response) }
        let isDone = if case .failed = response { false } else { true }
        self.stopTimer(.read, tag, at: node, isServed: isDone)
        self.stopTimer(.write, tag, at: node, isServed: isDone)
        guard let index = self.forwards.index(of: tag),
            self.forwards[index].to == node || self.forwards[index].hedge == node && isDone
        else { return }
        let operation = self.forwards[index]
        var response = response
        if case .failed(let failure) = response, operation.wasSentAgain, operation.isWrite {
            if failure == .notMember, !self.membership.isAlive(node) {
                // A stopping node answers both attempts. This one had no effect, so the other answer decides.
                self.forwards[index].wasSentAgain = false
                return
            }
            // The write was sent twice, so the first attempt may have taken effect despite this failure.
            if case .unknown = failure {} else { response = .failed(.unknown(needed: operation.needed, got: 0)) }
        }
        if operation.isDelegated { self.endDelegation(operation, response) }
        if operation.isDelegated, case .failed(let failure) = response, !failure.mayHaveEffect {
            self.endForward(index)
            return self.takeBack(operation.request, operation.target, deadline: operation.deadline)
        }
        if response == .failed(.notMember), self.waitsForRing(operation, tag) {
            self.endForward(index)
            return
        }
        let refusal = self.retryableRefusal(of: operation, in: response)
        // Retry the write in order with the key's other writes. The exception is `notMember` during a ring change,
        // which is retried at once so that it cannot fail the write. Redis connections then keep the order themselves.
        if let refusal, operation.position != nil, refusal != .notMember || !self.isRingChanging {
            self.endForward(index, refusal: refusal)
            return
        }
        self.endForward(index)
        if let refusal { return self.retryElsewhere(operation, after: refusal) }
        self.noteSlow(operation, isDone: isDone)
        if case .stored = response { self.announce(operation.request, operation.target) }
        self.answer(
            operation.target,
            self.isRefusalOfOwner(response, to: operation)
                ? .failed(.unavailable(needed: operation.needed, got: 0)) : response)
    }

    /// Whether a running owner has refused to coordinate, for example because it has lost the key. Its `notMember` would
    /// tell the client that this node serves no key at all.
    private func isRefusalOfOwner(_ response: ClientResponse, to operation: ForwardOperation) -> Bool {
        guard case .failed(.notMember) = response, let name = operation.request.name else { return false }
        return !self.isRingChanging && self.membership.isAlive(operation.to)
            && self.allOwners(of: name.token).contains(operation.to)
    }

    /// The failure in `response`, if it had no effect and another owner could succeed. A request is retried only once.
    private mutating func retryableRefusal(of operation: ForwardOperation, in response: ClientResponse) -> Failure? {
        guard case .failed(let failure) = response, !operation.isSecond, let name = operation.request.name,
            self.now.instant < operation.deadline
        else { return nil }
        if failure == .notMember || failure == .diskFull { return failure }
        // An owner that has just started refuses requests at once until it is connected to the other owners.
        guard case .unavailable = failure, self.now.instant.since(operation.started) < QuietPeers.checkInterval else {
            return nil
        }
        let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: !operation.isWrite)
        guard let other = self.coordinator(among: replicas, for: operation.target, besides: operation.to) else {
            return nil
        }
        // Do not retry a write at an unresponsive owner: its definite failure would become an unknown outcome.
        return operation.isWrite && self.peers.quiet.contains(other) ? nil : failure
    }

    /// Sends a refused request to another owner.
    private mutating func retryElsewhere(_ operation: ForwardOperation, after refusal: Failure) {
        guard let name = operation.request.name else { preconditionFailure("a retried request has no key") }
        self.visit(.requestSentElsewhere)
        if refusal == .notMember { self.tellRing(to: operation.to, wantsRest: true) }
        self.forward(
            operation.request, operation.target,
            replicas: self.replicaSet(of: name.token, isSloppy: false, isRead: !operation.isWrite),
            needed: operation.needed, deadline: operation.deadline, besides: operation.to,
            isRefuserFull: refusal == .diskFull)
    }

    /// Queues a request for a retry at the next tick if it was refused during a ring change and no other owner remains.
    /// Until two nodes have both stored a step of the change, each may consider the other to be the owner.
    private mutating func waitsForRing(_ operation: ForwardOperation, _ tag: UInt64) -> Bool {
        guard let name = operation.request.name,
            operation.deadline.since(self.now.instant) > self.options.tickInterval * 5
        else { return false }
        let isChanging = self.hasOtherRing || self.ringChange.staged != self.ringChange.state
        guard
            operation.generation != self.ringChange.generation
                || isChanging && self.allOwners(of: name.token).contains(operation.to)
        else { return false }
        let hasAnother = self.ring.owners(of: self.ring.partition(of: name.token)).contains {
            $0 != self.me && $0 != operation.to && self.isReachable($0)
        }
        guard operation.isSecond || !hasAnother else { return false }
        self.early.append(
            EarlyRequest(
                target: operation.target, request: operation.request, trace: self.traces.contexts[tag],
                deadline: operation.deadline))
        return true
    }

    /// Fails the requests that were forwarded to `node`. A read is tried once more at another owner.
    mutating func failForwards(to node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.forwards.indices(into: &self.found) { $0.to == node }
        for index in self.found {
            let operation = self.endForward(index)
            if !operation.isWrite, !operation.isSecond, let name = operation.request.name {
                self.forward(
                    operation.request, operation.target,
                    replicas: self.replicaSet(of: name.token, isSloppy: false, isRead: true), needed: operation.needed,
                    deadline: operation.deadline, besides: node)
                continue
            }
            self.answer(operation.target, .failed(operation.unanswered))
        }
    }
}
