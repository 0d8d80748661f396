import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The admission of client requests: validation, limits, and the choice of a coordinator.
extension Node {
    /// Coordinates a request, forwards it to an owner, or refuses it with a reason.
    mutating func onRequest(_ request: ClientRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        switch request {
        case .admin(let admin): self.onAdmin(admin, target, timeout: timeout)
        case .list(let list):
            if !self.deferIfForming(request, target, timeout: timeout) {
                self.startList(list, target, timeout: timeout)
            }
        case .query(let query):
            if !self.deferIfForming(request, target, timeout: timeout) {
                self.startQuery(query, target, timeout: timeout)
            }
        case .get(let get):
            if !self.deferIfForming(request, target, timeout: timeout) {
                self.coordinate(request, get.name, target, timeout: timeout)
            }
        case .write(let write):
            if self.deferIfForming(request, target, timeout: timeout) || self.answerAgain(write.id, target) { return }
            self.coordinate(request, write.name, target, timeout: timeout)
        }
    }

    private mutating func onAdmin(_ request: AdminRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        switch request {
        case .status: self.startStatus(StatusAsker(target: target, isForTakeover: false))
        case .takeoverView: self.startStatus(StatusAsker(target: target, isForTakeover: true))
        case .locate(let name):
            let partition = self.ring.partition(of: name.token)
            let report = LocationReport(
                token: name.token, partition: UInt32(partition.index), owners: Array(self.ring.owners(of: partition)))
            self.answer(target, .location(report))
        case .explain(let name): self.startExplain(name, target, timeout: timeout)
        case .repair(let request): self.repairs.start(request, target, &self)
        case .repairCounts(let id): self.repairs.answerProgress(id, target, &self)
        case .repairCancel(let id): self.repairs.cancel(id, target, &self)
        case .bucketList: self.answerBuckets(target)
        case .bucketShow(let name): self.answerBucket(name, target)
        case .bucketSet(let name, let changes): self.changeBucket(name, changes, target)
        case .ring(let request): self.onRingRequest(request, target, timeout: timeout)
        case .cut(let request): self.cuts.onRequest(request, target, &self)
        case .moment(let date, let isExact): self.tellMoment(after: date, isExact: isExact, target, timeout: timeout)
        case .clear(let clear): self.startClear(clear, target, timeout: timeout)
        case .access(let request): self.onAccess(request, target)
        case .changeRegions(let change):
            if let deadline = self.regionDeadline(for: target, timeout) { self.change(change, target, until: deadline) }
        case .regionBarrier:
            if let deadline = self.regionDeadline(for: target, timeout) { self.beginBarrier(target, until: deadline) }
        case .changes(let feed):
            if let deadline = self.regionDeadline(for: target, timeout) {
                self.beginFeed(feed, target, until: deadline)
            }
        case .strictRedis(let isOn): self.setStrictRedis(isOn, target)
        case .keyCounts(let bucket):
            self.answerAfterTransactions(.count(bucket, target), about: Token(rawValue: 0)...Token(rawValue: .max))
        case .relay(let node, let request): self.relay(request, to: node, target, timeout: timeout)
        case .transact, .operate, .inquire, .login:
            self.answer(target, .failed(.badRequest("this request must be sent directly over a client connection")))
        }
    }

    /// Coordinates a read or write on this node, or forwards it to an owner.
    mutating func coordinate(
        _ request: ClientRequest, _ name: ObjectName, _ target: ReplyTarget, timeout: TimeSpan,
        mayJoinRound: Bool = true
    ) {
        let needs = self.needed(by: request)
        if let failure = self.refusal(of: request, name, isPossible: needs != nil) {
            if failure == .overloaded { self.counters.overloaded += 1 }
            return self.answer(target, .failed(failure))
        }
        guard let needs else { return }
        if case .write(let write) = request, case .client = target,
            let failure = self.refusal(ofWeak: write, needed: needs.all)
        {
            return self.answer(target, .failed(failure))
        }
        guard !self.locksFirst(request, target, timeout: timeout) else { return }
        self.beginAdmitted(request, name, target, needs: needs, timeout: timeout, mayJoinRound: mayJoinRound)
    }

    /// Continues a request that has been admitted, and that holds any lock that it needs.
    mutating func beginAdmitted(
        _ request: ClientRequest, _ name: ObjectName, _ target: ReplyTarget, needs: (all: Needed, primaries: Needed),
        timeout: TimeSpan, mayJoinRound: Bool = false
    ) {
        let deadline = self.now.instant.advanced(by: min(max(timeout, .milliseconds(1)), self.options.timeoutMost))
        var route = Route(target: target, needed: needs.all, primariesNeeded: needs.primaries, deadline: deadline)
        switch request {
        case .write(let write): if self.writesStrictly(write, route) { return }
        case .get(let get):
            route.isStrict = self.isStrict(needs.all, in: name.bucket)
            if mayJoinRound, self.joinRound(request, get, route) { return }
            // During a ring change, only a locked read reaches a majority in both rings.
            if route.isStrict, self.hasOtherRing,
                self.replicaSet(of: name.token, isSloppy: false, isRead: false).lists != nil
            {
                return self.getUnderLock(get, target, deadline: deadline)
            }
        case .list, .query, .admin: break
        }
        self.dispatch(request, name, route)
    }

    /// Chooses the replicas of an admitted request, and begins it here or forwards it.
    mutating func dispatch(_ request: ClientRequest, _ name: ObjectName, _ route: Route) {
        let target = route.target
        let deadline = route.deadline
        // An append cannot use fallbacks, because they do not have the value to append to.
        let isSloppy = !route.isStrict && !request.isAppending && self.allowsFallbacks(in: name.bucket)
        let isRead = if case .get = request { true } else { false }
        let replicas = self.replicaSet(of: name.token, isSloppy: isSloppy, isRead: isRead)
        guard route.mayCoordinate,
            let localIndex = self.localIndex(in: replicas, for: name.token, lacksRoom: self.disk.refuses(request))
        else {
            // Read under a lock instead of forwarding. An owner would treat a forwarded get as a client's get, which
            // does not return the raw record and waits for a strict key's lock.
            if case .get(let get) = request, get.isRaw || route.isStrict && !get.waitsForLock {
                return self.getUnderLock(get, target, deadline: deadline)
            }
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
            let avoided = self.avoidedPlaces(among: reachable.intersection(replicas.primaries), of: replicas) {
                $0.count >= all.needed
            }
            // The quorums of a strict key always overlap.
            let current =
                self.mayAnyBeCatchingUp && !route.isStrict ? self.currentPlaces(among: reachable, of: replicas) : nil
            var readOptions = self.readOptions(for: get)
            // Only a second replica can show that a record without its value is intact.
            readOptions.skipsValues = readOptions.checksExistence || get.headOnly && !get.isRaw && all.needed > 1
            self.beginGet(
                GetOperation(
                    target: target, name: name, readOptions: readOptions,
                    replicas: replicas, localIndex: localIndex,
                    generation: self.ringChange.generation, started: self.now.instant, deadline: deadline,
                    machine: GetMachine(
                        reachable: reachable, needed: all.needed, primaries: replicas.primaries,
                        primariesNeeded: primaries.needed, avoided: avoided, current: current),
                    strictRequest: route.isStrict ? request : nil))
        case .write(let write):
            self.beginWrite(
                request, write,
                Admission(
                    target: target, replicas: replicas, localIndex: localIndex, isSloppy: isSloppy,
                    needed: route.needed,
                    primariesNeeded: route.primariesNeeded, deadline: deadline, isStrict: route.isStrict,
                    proposal: route.proposal))
        case .list, .query, .admin: break
        }
    }

    /// Returns this node's index in `replicas` if it can coordinate: as an owner, or as a fallback if no owner is
    /// reachable. Returns nil if `lacksRoom` is true or the node is stalled, so that another owner coordinates.
    private mutating func localIndex(in replicas: ReplicaSet, for token: Token, lacksRoom: Bool) -> Int? {
        if lacksRoom || self.isStalled { return nil }
        // A node that is an owner only in the next ring does not have all the data yet.
        guard let place = replicas.place(of: self.me), replicas.readPlaces.contains(place) else { return nil }
        let isOwner = replicas.target(at: place) == nil
        if isOwner { return self.isRebuilding(token) ? nil : place }
        let primaries = replicas.primaries.intersection(replicas.readPlaces)
        return primaries.contains(where: { self.isReachable(replicas.node(at: $0)) }) ? nil : place
    }

    /// Whether this node refuses all client requests, because it does not know the ring yet or is leaving or stopping.
    var isNoMember: Bool {
        self.draining || self.ring.members.isEmpty || !self.isFormed || self.isBanned || self.ringChange.isClosed
    }

    var invalidQuorum: Failure {
        .badRequest("r, w, pr and pw must be between 1 and the number of replicas (n=\(self.quorums.replicasMost))")
    }

    /// Returns the reason to refuse `request`, or nil if it can be admitted.
    private mutating func refusal(of request: ClientRequest, _ name: ObjectName, isPossible: Bool) -> Failure? {
        if self.isNoMember { return .notMember }
        if self.inFlight >= self.options.inFlightMax, !self.isLocked(request) { return .overloaded }
        if !isPossible { return self.invalidQuorum }
        if name.isOrdered, let failure = self.refusalOfOrderedBuckets() { return failure }
        guard case .write(let write) = request else { return nil }
        return self.refusal(of: write)
    }

    /// Returns the reason to refuse `write`, or nil if it is acceptable.
    mutating func refusal(of write: WriteRequest) -> Failure? {
        // A blind delete passes this check. It supersedes no value, and only brings the owners up to date.
        if let failure = self.refusal(ofWritesTo: write.name.bucket) {
            guard case .delete = write, write.seen == .blind else { return failure }
        }
        if self.isTimeDisputed, self.setsExpiry(write) { return .clocksDisagree }
        if let failure = self.refusal(ofContents: write) { return failure }
        return self.refusal(of: write.seen)
    }

    @inline(never)
    private mutating func refusal(ofContents write: WriteRequest) -> Failure? {
        guard case .put(let put) = write else { return nil }
        let valueBytes = put.value.readableBytes
        if valueBytes > self.options.valueBytesMax {
            guard Collection.Kind(put.metadata) != nil else {
                return .tooLarge(.valueBytes, self.options.valueBytesMax)
            }
            // A merge can grow a collection past the limit. Writing it back after a read must be allowed, or it could
            // never shrink.
            let mayBeLarger = put.skipsClientLimits || put.metadata.trim != nil
            if put.time == nil, !mayBeLarger, valueBytes > Collection.bytesMax {
                return .tooLarge(.collectionBytes, Collection.bytesMax)
            }
            if mayBeLarger, valueBytes > Siblings.restoredBytesMax {
                return .tooLarge(.recordBytes, Siblings.restoredBytesMax)
            }
        }
        if let failure = self.refusal(ofLarge: put) { return failure }
        if put.metadata.hasTooManyFields { return .tooLarge(.metadataFields, VersionMetadata.fieldsMax) }
        if let failure = Self.refusal(ofJournalEntry: put) { return failure }
        if put.metadata.hasTerms, let failure = self.refusal(ofTermsIn: put) { return failure }
        return self.writes.silentBytes >= self.options.recordBytesMax ? .overloaded : nil
    }

    @inline(never)
    private func refusal(ofTermsIn put: PutRequest) -> Failure? {
        guard Collection.Kind(put.metadata) == nil, put.metadata.increment == nil, put.metadata.isWholeValue else {
            return .badRequest("a counter or collection cannot have index terms")
        }
        do { _ = try IndexTerms(checking: put.metadata) } catch { return .badRequest(error.description) }
        return self.refusalOfTerms(in: put.name.bucket)
    }

    /// Returns the reason why `put` cannot start or continue a journal, or nil if it can.
    private static func refusal(ofJournalEntry put: PutRequest) -> Failure? {
        guard let mark = put.metadata.appendsTo else { return nil }
        guard Collection.Kind(put.metadata) == nil else {
            return mark == .start ? .badRequest("a client cannot start the journal of a collection") : nil
        }
        let isValid =
            mark == .start ? put.value.readableBytes > StringJournal.thresholdBytes : StringJournal.isEntry(put.value)
        guard isValid, !put.metadata.isEnding, put.metadata.increment == nil, put.metadata.trim == nil else {
            return .badRequest("the value is not a valid entry for the journal of a string")
        }
        return nil
    }

    private mutating func refusal(of seen: Seen) -> Failure? {
        guard case .given(let context) = seen else { return nil }
        // A context that covers dots that have not been issued yet would silently discard those future writes.
        if context.counter(of: self.dots.author) >= self.dots.unissued {
            return .badRequest(
                "the causal context refers to a write that does not exist; read the key again to get a valid context")
        }
        return nil
    }
}
