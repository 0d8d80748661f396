import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// A client's operations on their way in: checks, limits, and who coordinates.
extension Node {
    /// Admits a request, coordinates it here or hands it to an owner, or refuses it with a reason.
    mutating func onRequest(_ request: ClientRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        switch request {
        case .admin(let admin): self.onAdmin(admin, target, timeout: timeout)
        case .list(let list):
            if !self.waits(request, target, timeout: timeout) { self.startList(list, target, timeout: timeout) }
        case .get(let get):
            if !self.waits(request, target, timeout: timeout) {
                self.coordinate(request, get.name, target, timeout: timeout)
            }
        case .write(let write):
            if self.waits(request, target, timeout: timeout) || self.answerAgain(write.id, target) { return }
            let request = self.withoutEndMark(write).map(ClientRequest.write) ?? request
            self.coordinate(request, write.name, target, timeout: timeout)
        }
    }

    private mutating func onAdmin(_ request: AdminRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        switch request {
        case .status: self.startStatus(target)
        case .locate(let name):
            let partition = self.ring.partition(of: name.token)
            let report = LocationReport(
                token: name.token, partition: UInt32(partition.index), owners: Array(self.ring.owners(of: partition)))
            self.answer(target, .location(report))
        case .explain(let name): self.startExplain(name, target, timeout: timeout)
        case .repair(let request): self.startRepair(request, target)
        case .repairCounts(let id): self.answerRepair(id, target)
        case .repairCancel(let id): self.cancelRepair(id, target)
        case .bucketList: self.answerBuckets(target)
        case .bucketShow(let name): self.answerBucket(name, target)
        case .bucketSet(let name, let changes): self.changeBucket(name, changes, target)
        case .ring(let request): self.onRingRequest(request, target, timeout: timeout)
        case .compare(let partition, let question): self.onCompare(Int(partition), question, target)
        case .moment(let date): self.tellMoment(after: date, target, timeout: timeout)
        case .clear(let clear): self.startClear(clear, target, timeout: timeout)
        case .access(let request): self.onAccess(request, target, timeout: timeout)
        case .transact: self.answer(target, .failed(.badRequest("a transaction cannot be forwarded to another node")))
        case .operate:
            self.answer(target, .failed(.badRequest("a key operation must be sent directly over a client connection")))
        case .inquire(let inquiry) where inquiry.topic == .keyCounts:
            self.answerAfterTransactions(
                .count(inquiry.body, target), about: Token(rawValue: 0)...Token(rawValue: .max))
        case .inquire(let inquiry) where [.changeRegions, .regionBarrier, .changes].contains(inquiry.topic):
            self.onRegionInquiry(inquiry, target, timeout: timeout)
        case .inquire(let inquiry) where [.strictRedisOn, .strictRedisOff].contains(inquiry.topic):
            self.setStrictRedis(inquiry.topic == .strictRedisOn, target)
        case .inquire:
            self.answer(target, .failed(.badRequest("an inquiry must be sent directly over a client connection")))
        case .relay(let node, let request): self.relay(request, to: node, target, timeout: timeout)
        case .login:
            // Who somebody is, the connection knows and not the node.
            self.answer(target, .failed(.badRequest("an authentication request cannot be forwarded to another node")))
        }
    }

    /// Reads or writes an object here, or lets an owner do it.
    private mutating func coordinate(
        _ request: ClientRequest, _ name: ObjectName, _ target: ReplyTarget, timeout: TimeSpan
    ) {
        if !self.tombstones.mergesByRules { self.enableMerging() }
        let needs = self.needed(by: request)
        if let failure = self.refusal(of: request, isPossible: needs != nil) {
            if failure == .overloaded { self.counters.overloaded += 1 }
            return self.answer(target, .failed(failure))
        }
        guard let needs, !self.locksFirst(request, target, timeout: timeout) else { return }
        let deadline = self.now.instant.advanced(by: min(max(timeout, .milliseconds(1)), self.options.timeoutMost))
        var route = Route(target: target, needed: needs.all, primariesNeeded: needs.primaries, deadline: deadline)
        switch request {
        case .write(let write): if self.writesStrictly(write, route) { return }
        case .get(let get):
            route.isStrict = self.isStrict(needs.all, in: name.bucket)
            // While the owners change, only the lock reaches a majority of both rings.
            if route.isStrict, self.otherRing != nil,
                self.replicaSet(of: name.token, isSloppy: false, isRead: false).lists != nil
            {
                return self.getUnderLock(get, target, deadline: deadline)
            }
        case .list, .admin: break
        }
        self.dispatch(request, name, route)
    }

    /// Chooses the replicas of an admitted request, and begins it here or forwards it.
    mutating func dispatch(_ request: ClientRequest, _ name: ObjectName, _ route: Route) {
        let target = route.target
        let deadline = route.deadline
        // A fallback has nothing to append to.
        let isSloppy = !route.isStrict && !request.isAppending && self.allowsFallbacks(in: name.bucket)
        let isRead = if case .get = request { true } else { false }
        let replicas = self.replicaSet(of: name.token, isSloppy: isSloppy, isRead: isRead)
        guard route.mayCoordinate,
            let ownPlace = self.ownPlace(in: replicas, for: name.token, lacksRoom: self.disk.refuses(request))
        else {
            return self.forward(
                request, target, replicas: replicas, needed: UInt8(route.needed.most), deadline: deadline)
        }
        let reachable = self.reachablePlaces(replicas)
        let all = route.needed.tally(reachable, in: replicas.lists)
        let primaries = route.primariesNeeded.tally(reachable.intersection(replicas.primaries), in: replicas.lists)
        guard all.isEnough, primaries.isEnough else {
            self.counters.unavailable += 1
            return self.answer(target, .failed((all.isEnough ? primaries : all).failure))
        }
        if self.waitsForTime(request, target, deadline: deadline) { return }
        switch request {
        case .get(let get):
            self.beginGet(
                GetOperation(
                    target: target, name: name, wish: ReadOptions(headOnly: get.headOnly, journal: get.journal),
                    replicas: replicas, ownPlace: ownPlace,
                    generation: self.ringChange.generation, started: self.now.instant, deadline: deadline,
                    machine: GetMachine(
                        reachable: reachable, needed: all.needed, primaries: replicas.primaries,
                        primariesNeeded: primaries.needed), strictRequest: route.isStrict ? request : nil))
        case .write(let write):
            self.beginWrite(
                request, write,
                Admission(
                    target: target, replicas: replicas, ownPlace: ownPlace, isSloppy: isSloppy, needed: route.needed,
                    primariesNeeded: route.primariesNeeded, deadline: deadline, isStrict: route.isStrict,
                    proposal: route.proposal))
        case .list, .admin: break
        }
    }

    /// This node's place: as an owner, or as a fallback when no owner can be reached that could coordinate. None for a put when the disk
    /// is full: another owner may have room.
    private mutating func ownPlace(in replicas: ReplicaSet, for token: Token, lacksRoom: Bool) -> Int? {
        if lacksRoom { return nil }
        // Who is an owner in the next ring only does not have all that was written yet.
        guard let place = replicas.place(of: self.me), replicas.readPlaces.contains(place) else { return nil }
        let isOwner = replicas.target(at: place) == nil
        if isOwner { return self.isRebuilding(token) ? nil : place }
        let primaries = replicas.primaries.intersection(replicas.readPlaces)
        return primaries.contains(where: { self.isReachable(replicas.node(at: $0)) }) ? nil : place
    }

    /// Hands the operation to the first owner that can be reached, or else to a fallback; it is not handed on again.
    mutating func forward(
        _ request: ClientRequest, _ target: ReplyTarget, replicas: ReplicaSet, needed: UInt8, deadline: Instant,
        besides refuser: NodeID? = nil, isRefuserFull: Bool = false
    ) {
        let isFull = self.disk.refuses(request)
        if case .peer(let node, _) = target {
            if isFull { return self.answer(target, .failed(.diskFull)) }
            // One of the two does not know the ring of today.
            self.visit(.foreignRequestRefused)
            self.tellRing(to: node, wantsRest: true)
            return self.answer(target, .failed(.notMember))
        }
        let mayCoordinate = replicas.readPlaces
        let places =
            Array(replicas.primaries.intersection(mayCoordinate)) + Array(replicas.replaced.intersection(mayCoordinate))
        var candidates = places.map { replicas.node(at: $0) }
            .filter { $0 != self.me && $0 != refuser && self.isReachable($0) }
        if case .lock(let tag) = target, let index = self.locks.index(of: tag) {
            // At any other owner it might wait for a transaction that waits for its lock.
            let owners = self.locks[index].owners
            // A write with a ballot is first stored only where its lock stands.
            let others = self.locks[index].strict == nil ? candidates.filter { !owners.contains($0) } : []
            candidates = candidates.filter(owners.contains) + others
        }
        let now = self.now.instant
        guard let owner = candidates.first(where: { !self.peers.quiet.contains($0) }) ?? candidates.first else {
            if isRefuserFull || isFull && replicas.place(of: self.me) != nil {
                return self.answer(target, .failed(.diskFull))
            }
            self.counters.unavailable += 1
            return self.answer(target, .failed(.unavailable(needed: needed, got: 0)))
        }
        let isWrite = if case .get = request { false } else { true }
        let latest = isWrite ? now.advanced(by: self.options.resendMost) : deadline
        let resendAt = min(self.now.halfWay(to: deadline), latest)
        let tag = self.forwards.insert(
            ForwardOperation(
                target: target, request: request, to: owner, isSecond: refuser != nil, started: now, deadline: deadline,
                resendAt: resendAt, lookAt: now.advanced(by: QuietPeers.patience), isWrite: isWrite, needed: needed,
                generation: self.ringChange.generation))
        self.traces.keep(tag)
        self.counters.forwards += 1
        self.sendForward(tag, to: owner, request, deadline: deadline)
    }

    /// Hands a request to exactly `node`, once: what a client asks, or what this node asks itself.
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

    /// A new connection to `node` has taken the place of the one over which writes were handed to it. It may lead to a later life, which
    /// does not know them again: they are not sent once more. An answer may still come.
    mutating func keepFromResending(to node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.forwards.indices(into: &self.found) { $0.isWrite && $0.to == node }
        for index in self.found { self.forwards[index].resendAt = .distantFuture }
    }

    /// Ends what was handed on and is past its deadline. What was half of its time without an answer is sent once more: the answer may
    /// have met a connection that was not open yet. The owner knows a write again by its `RequestID`, since the connection to it is
    /// still the same, and so is its life.
    mutating func expireForwards() {
        let now = self.now
        self.found.removeAll(keepingCapacity: true)
        self.forwards.indices(into: &self.found) {
            now.instant >= $0.resendAt || now.instant >= $0.lookAt || now.instant >= $0.deadline
        }
        let late = self.found
        for index in late {
            guard now.instant >= self.forwards[index].deadline else {
                if now.instant >= self.forwards[index].lookAt, self.passByQuietOwner(index) { continue }
                guard now.instant >= self.forwards[index].resendAt else { continue }
                self.forwards[index].resendAt = .distantFuture
                self.forwards[index].wasSentAgain = true
                let operation = self.forwards[index]
                self.sendForward(
                    self.forwards.tag(index), to: operation.to, operation.request, deadline: operation.deadline)
                continue
            }
            let operation = self.forwards.remove(index)
            self.counters.timeouts += 1
            self.noteSlow(operation, isDone: false)
            self.answer(operation.target, .failed(.timeout))
        }
    }

    /// An owner lets a request wait. One that says nothing to anybody here is not waited for any longer: one more owner is asked to read, and
    /// of a write nobody knows whether it was done. False when the request goes on waiting.
    private mutating func passByQuietOwner(_ index: Int) -> Bool {
        let operation = self.forwards[index]
        let now = self.now.instant
        self.forwards[index].lookAt = now.advanced(by: QuietPeers.patience)
        let span = self.peers.quiet.look(at: operation.to, now)
        if operation.isWrite || operation.isSecond {
            guard span >= QuietPeers.most else { return false }
            _ = self.forwards.remove(index)
            self.counters.timeouts += 1
            self.noteSlow(operation, isDone: false)
            self.answer(operation.target, .failed(operation.unanswered))
            return true
        }
        guard span >= QuietPeers.patience, let name = operation.request.name else { return false }
        _ = self.forwards.remove(index)
        self.forward(
            operation.request, operation.target,
            replicas: self.replicaSet(of: name.token, isSloppy: false, isRead: true), needed: operation.needed,
            deadline: operation.deadline, besides: operation.to)
        return true
    }

    /// An owner has answered for us.
    mutating func onForwarded(from node: NodeID, _ tag: UInt64, _ response: ClientResponse) {
        if tag == Takeover.tag { return self.noteDead(response, from: node) }
        guard let index = self.forwards.index(of: tag), self.forwards[index].to == node else { return }
        let operation = self.forwards.remove(index)
        var response = response
        if case .failed(let failure) = response, operation.wasSentAgain, operation.isWrite {
            // What it does not know, or refuses, may be what it did when it was asked first.
            if case .unknown = failure {} else { response = .failed(.unknown(needed: operation.needed, got: 0)) }
        }
        if response == .failed(.notMember), self.waitsForRing(operation, tag) { return }
        let isElsewhere = response == .failed(.notMember) || response == .failed(.diskFull)
        if isElsewhere, !operation.isSecond, let name = operation.request.name,
            self.now.instant < operation.deadline
        {
            // It owns the key no longer, stops, or has a full disk; nothing was done, so another owner may be asked once.
            self.visit(.requestSentElsewhere)
            if response == .failed(.notMember) { self.tellRing(to: node, wantsRest: true) }
            return self.forward(
                operation.request, operation.target,
                replicas: self.replicaSet(of: name.token, isSloppy: false, isRead: !operation.isWrite),
                needed: operation.needed, deadline: operation.deadline, besides: node,
                isRefuserFull: response == .failed(.diskFull))
        }
        let isDone = if case .failed = response { false } else { true }
        self.noteSlow(operation, isDone: isDone)
        if case .stored = response { self.announce(operation.request, operation.target) }
        self.answer(operation.target, response)
    }

    /// Lets a request begin again with the next tick when it was refused because the ring changes, and no other owner is left to ask. Until
    /// two nodes have both kept a step of the change, each may take the other for the owner.
    private mutating func waitsForRing(_ operation: ForwardOperation, _ tag: UInt64) -> Bool {
        guard let name = operation.request.name,
            operation.deadline.since(self.now.instant) > self.options.tickInterval * 5
        else { return false }
        let isChanging = self.otherRing != nil || self.ringChange.staged != self.ringChange.state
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

    /// Whether this node does nothing for clients: it does not know the ring yet, or is on its way out and gets no more answers.
    var isNoMember: Bool {
        mutating get {
            self.draining || self.ring.members.isEmpty || !self.isFormed
                || self.isBanned || self.ringChange.isClosed
        }
    }

    /// Why `request` cannot be admitted at all, if so.
    private mutating func refusal(of request: ClientRequest, isPossible: Bool) -> Failure? {
        if self.isNoMember { return .notMember }
        if self.inFlight >= self.options.inFlightMax, !self.isLocked(request) { return .overloaded }
        if !isPossible {
            return .badRequest(
                "r, w, pr and pw must be between 1 and the number of replicas (n=\(self.quorums.replicasMost))")
        }
        guard case .write(let write) = request else { return nil }
        return self.refusal(of: write)
    }

    /// Why a write cannot be done as it is, if so.
    mutating func refusal(of write: WriteRequest) -> Failure? {
        let request = ClientRequest.write(write)
        // A blind delete changes nothing: owners catch up by it.
        if let failure = self.refusal(ofWritesTo: write.name.bucket) {
            guard case .delete = write, write.seen == .blind else { return failure }
        }
        if self.isTimeDisputed, self.setsExpiry(write) { return .clocksDisagree }
        if case .put = write {
            if request.valueBytes > self.options.valueBytesMax, case .put(let put) = write {
                guard Collection.Kind(put.metadata) != nil, self.mayWrite(.journals) else {
                    return .tooLarge(limit: UInt64(self.options.valueBytesMax))
                }
                // What a join has made larger must be written back by who has read it here, or it could never shrink.
                if put.time == nil, !put.skipsClientLimits, put.value.readableBytes > Collection.bytesMax {
                    return .tooLarge(limit: UInt64(Collection.bytesMax))
                }
                if put.skipsClientLimits, put.value.readableBytes > Siblings.restoredBytesMax {
                    return .tooLarge(limit: UInt64(Siblings.restoredBytesMax))
                }
            }
            if request.metadata.hasTooManyFields { return .tooLarge(limit: UInt64(VersionMetadata.fieldsMax)) }
            if request.metadata.appendsTo == .start {
                return .badRequest("a client cannot start the journal of a collection")
            }
            if self.writes.silentBytes >= self.options.recordBytesMax { return .overloaded }
        }
        return self.refusal(of: write.seen)
    }

    private mutating func refusal(of seen: Seen) -> Failure? {
        guard case .given(let context) = seen else { return nil }
        // A context that covers dots of the future would silently swallow them.
        if context.counter(of: self.dots.author) >= self.dots.unissued {
            return .badRequest(
                "the causal context refers to a write that does not exist; read the key again to get a valid context")
        }
        return nil
    }

    /// Fails the requests that were forwarded to `node`. A read is tried once more at another owner.
    mutating func failForwards(to node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.forwards.indices(into: &self.found) { $0.to == node }
        for index in self.found {
            let operation = self.forwards.remove(index)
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
