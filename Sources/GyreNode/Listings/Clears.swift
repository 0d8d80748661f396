import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Clears a bucket. Every value that was created before a cutoff (`Moment`) is deleted, and later ones are kept
/// (docs/internals/repair.md#clearing-a-bucket).
///
/// Like a listing, a clear keeps no state between requests. The client obtains the cutoff and then requests one page at
/// a time from any node. An owner of the page's first partition deletes it with many concurrent ordinary deletes.
extension Node {
    // MARK: - A page

    /// Surveys or deletes a page of keys, or forwards the request to an owner.
    mutating func startClear(_ request: ClearRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        if let failure = self.refusalToClear ?? Self.refusal(of: request) ?? self.refusal(ofWritesTo: request.bucket) {
            return self.answer(target, .failed(failure))
        }
        if OrderedBucket.isName(request.bucket), let failure = self.refusalOfOrderedBuckets() {
            return self.answer(target, .failed(failure))
        }
        let deadline = self.deadline(after: timeout)
        if case .peer = target {
        } else if request.filter == nil, !request.isSurvey {
            // Prefer the partition's first owner. First owners are spread evenly, so all nodes share the work.
            let owners = self.ring.owners(of: self.ring.partition(of: request.from.first)).filter {
                self.isReachable($0)
            }
            if let owner = owners.first(where: { !self.isAvoided($0) }) ?? owners.first, owner != self.me {
                return self.handOver(.admin(.clear(request)), target, to: owner, deadline: deadline)
            }
        }
        if !request.isSurvey { self.clientJobs.note(request, at: self.now.instant) }
        self.listToClear(
            request,
            ClearOperation(target: target, deadline: deadline, phase: .deleting(request, next: nil)))
    }

    var refusalToClear: Failure? {
        mutating get {
            if self.isNoMember { return .notMember }
            // A clear skips keys that appear expired. With a wrong clock, they would reappear once it is corrected.
            if self.isTimeDisputed { return .clocksDisagree }
            guard self.clears.count < ClearOperation.countMax, self.inFlight < self.options.inFlightMax else {
                self.counters.overloaded += 1
                return .overloaded
            }
            return nil
        }
    }

    private static func refusal(of request: ClearRequest) -> Failure? {
        guard (1...ObjectName.bucketBytesMax).contains(request.bucket.readableBytes) else {
            return .badRequest("a bucket name must be 1 to \(ObjectName.bucketBytesMax) bytes long")
        }
        guard request.prefix.readableBytes <= ObjectName.keyBytesMax else {
            return .badRequest("a prefix must be at most \(ObjectName.keyBytesMax) bytes long")
        }
        if let end = request.end, end <= request.from { return .badRequest("the token range to clear is empty") }
        return nil
    }

    func deadline(after timeout: TimeSpan) -> Instant {
        self.now.instant.advanced(by: min(max(timeout, .milliseconds(1)), self.options.timeoutMost))
    }

    /// Asks the owners to list their live objects in the next range of the ring. An owner that has missed a delete still
    /// lists the value, so the deletes of the others are not needed.
    mutating func listToClear(_ request: ClearRequest, _ operation: ClearOperation) {
        var operation = operation
        operation.waiting = []
        let run: (nodes: [NodeID], last: Token)
        do {
            run = try self.run(toClear: request, leftOut: operation.leftOut)
        } catch {
            // The nodes that were absent at the cutoff may have returned and received their hints since.
            if error == .absentNodes, !operation.hasRecountedAbsent {
                return self.collectMoments(operation, for: request)
            }
            self.counters.unavailable += 1
            return self.answer(operation.target, .failed(error))
        }
        var last = run.last
        if let end = request.end, end.first <= last { last = Token(rawValue: end.first.rawValue - 1) }
        let roundTimeout = operation.deadline.since(self.now.instant) / ClearOperation.roundTimeoutDivisor
        operation.phase = .listing(request, last: last, ends: self.now.instant.advanced(by: roundTimeout))
        operation.waiting = run.nodes
        operation.pages = []
        // Each round has a new tag, so that a late answer to an earlier round is ignored.
        let tag = self.clears.insert(operation)
        let question = ListQuestion(
            from: request.from, last: last, bucket: request.bucket, prefix: request.prefix,
            scope: request.isSurvey ? .authors(ring: self.ring.hash) : .living())
        for node in run.nodes where node != self.me { self.send(node, .list(tag: tag, question)) }
        if run.nodes.contains(self.me) { self.list(question, for: self.me, tag) }
    }

    /// Handles an owner's listing.
    mutating func onListedToClear(from node: NodeID, _ index: Int, _ answer: ListAnswer) {
        guard case .listing(let request, let last, _) = self.clears[index].phase,
            self.clears[index].waiting.contains(node)
        else { return }
        switch answer {
        case .page(let entries, let next)
        where !request.isSurvey && self.isSound(entries, next, from: request.from, to: last):
            self.clears[index].pages.append((entries, next))
        case .authors(let authors, let next)
        where request.isSurvey && self.isSound([], next, from: request.from, to: last):
            self.clears[index].authors.merge(authors)
            self.clears[index].pages.append(([], next))
        case .page, .authors, .refused: return self.leaveOut([node], ofClear: index)
        }
        self.clears[index].waiting.removeAll { $0 == node }
        guard self.clears[index].waiting.isEmpty else { return }
        // The page ends at the position that all listings have reached.
        let bound = self.clears[index].pages.compactMap(\.next).min()
        var next = bound
        if next == nil, last.rawValue < .max { next = ListPosition(of: Token(rawValue: last.rawValue + 1)) }
        if let end = request.end, let position = next, position >= end { next = nil }
        guard request.isSurvey else { return self.deleteListed(index, request, before: bound, next: next) }
        let authors = self.clears[index].authors
        guard authors.entries.count <= Moment.authorsMax else { return self.endClear(index, .failed(.tooManyAuthors)) }
        if !authors.isEmpty { self.clientJobs.note(request, at: self.now.instant) }
        self.endClear(index, .cleared(ClearedKeys(deleted: 0, next: next, authors: authors)))
    }

    private mutating func leaveOut(_ nodes: [NodeID], ofClear index: Int) {
        guard case .listing(let request, _, _) = self.clears[index].phase else { return }
        var operation = self.clears.remove(index)
        operation.leftOut += nodes
        self.listToClear(request, operation)
    }

    // MARK: - Skipping empty partitions

    /// Ends a page that had nothing to delete, after requesting key counts if that is likely to save messages.
    private mutating func endEmptyPage(_ index: Int, _ request: ClearRequest, next: ListPosition?) {
        let last = request.end.map { Token(rawValue: $0.first.rawValue - 1) } ?? Token(rawValue: .max)
        // Key counts omit values that `lww` hides. A clear must delete them, or `conflicts=siblings` would show them.
        let mayHideValues = self.showsOne(in: request.bucket) && !BucketName.isRedisDatabase(request.bucket)
        let leftOut = self.clears[index].leftOut
        let quorum = self.clearQuorum(for: request)
        guard let next, !mayHideValues,
            let plan = self.planKeyCounts(
                of: request.bucket, in: next.first...last, keysWanted: 1, leftOut: leftOut, quorum: quorum)
        else { return self.endClear(index, .cleared(ClearedKeys(deleted: 0, next: next))) }
        let roundTimeout = self.clears[index].deadline.since(self.now.instant) / ClearOperation.roundTimeoutDivisor
        self.clears[index].phase = .counting(request, next: next, ends: self.now.instant.advanced(by: roundTimeout))
        self.clears[index].emptyPartitions = plan.empty
        let tag = self.clears.tag(index)
        self.requestKeyCounts(of: request.bucket, from: plan.peers, tag: tag, timeout: roundTimeout)
    }

    /// Handles a node's answer to the request for its key counts.
    mutating func onCountedToClear(from node: NodeID, _ index: Int, _ counts: KeyCounts?) {
        self.clears[index].emptyPartitions?.take(counts, from: node)
        if self.clears[index].emptyPartitions?.isComplete ?? false { self.endCounting(index) }
    }

    /// Tells the client to continue at the first partition that is not known to be empty.
    private mutating func endCounting(_ index: Int) {
        guard case .counting(let request, let from, _) = self.clears[index].phase,
            let empty = self.clears[index].emptyPartitions
        else { preconditionFailure("a clear has key counts only while it collects them") }
        var next = empty.firstToList(from: from)
        if let end = request.end, let position = next, position >= end { next = nil }
        self.clears[index].phase = .deleting(request, next: next)
        self.endClear(index, .cleared(ClearedKeys(deleted: 0, next: next)))
    }

    // MARK: - Deleting

    /// Deletes the listed objects before `bound`.
    private mutating func deleteListed(
        _ index: Int, _ request: ClearRequest, before bound: ListPosition?, next: ListPosition?
    ) {
        var victims = self.victims(self.clears[index].pages, before: bound, request.moment)
        if let filter = request.filter { victims.removeAll { !filter.includes($0.name.key) } }
        self.clears[index].pages = []
        self.clears[index].phase = .deleting(request, next: next)
        self.clears[index].victims = victims
        self.clears[index].number = self.now.wall.milliseconds
        guard !victims.isEmpty else { return self.endEmptyPage(index, request, next: next) }
        let left = self.clears[index].deadline.since(self.now.instant)
        self.clears[index].sendUntil = self.now.instant.advanced(by: left / 2)
        self.sendDeletes(index)
    }

    /// Begins further deletes, as far as the concurrency limit and the remaining time allow.
    private mutating func sendDeletes(_ index: Int) {
        let tag = self.clears.tag(index)
        let left = self.clears[index].deadline.since(self.now.instant)
        // This client ID is unique to this operation, node and incarnation.
        let client = StableHash.xxh3(tag, seed: self.me.rawValue ^ self.clears[index].number)
        while self.clears[index].mayDelete(at: self.now.instant) {
            let place = self.clears[index].sent
            let victim = self.clears[index].victims[place]
            self.clears[index].sent += 1
            self.clears[index].pending += 1
            let (id, target) = (
                RequestID(client: client, sequence: UInt64(place)), ReplyTarget.clear(tag, place: place)
            )
            switch victim.way {
            case .delete(let context):
                self.onRequest(
                    .delete(DeleteRequest(id: id, name: victim.name, seen: .given(context))), target, timeout: left)
            case .endMark(let heads):
                let delete = WriteRequest.delete(DeleteRequest(id: id, name: victim.name, seen: .overwrite))
                self.onRequest(
                    .put(delete.prepared(after: heads, readAt: self.now.wall, now: self.now.wall, birth: .zero)),
                    target, timeout: left)
            case .locked(let moment, let listed):
                self.beginBackgroundLock(.clear(moment, listed: listed), id, victim.name, target, timeout: left)
            }
        }
    }

    /// Returns the objects to delete. A value that any owner lists is deleted even if another owner has already deleted
    /// it, because that delete may have missed its quorum.
    private mutating func victims(
        _ pages: [(entries: [NamedRecord], next: ListPosition?)], before bound: ListPosition?, _ moment: Moment
    ) -> [ClearVictim] {
        var entries = pages.flatMap(\.entries)
        if let bound { entries.removeAll { ListPosition(of: $0.name.token) >= bound } }
        if pages.count > 1 { entries.sort { $0.name < $1.name } }
        let wall = self.now.wall
        var victims: [ClearVictim] = []
        var start = 0
        while start < entries.count {
            let first = entries[start]
            var merged = self.siblings(in: first)
            var versions = merged.versions
            start += 1
            while start < entries.count, entries[start].name == first.name {
                // The owners usually have identical records, which need no merge.
                if entries[start].record != first.record {
                    let other = self.siblings(in: entries[start])
                    merged.merge(other)
                    versions += other.versions
                }
                start += 1
            }
            let context = moment.context(of: merged)
            func goes(_ version: Version) -> Bool {
                moment.isAfter(version) && context.covers(version.dot) && !version.isExpired(at: wall)
            }
            // Commands such as `APPEND` build on a plain string, and the result merges like a new value.
            let isRedisKey = moment.isExact && BucketName.isRedisDatabase(first.name.bucket)
            let byRules = self.showsOne(in: first.name.bucket)
            if byRules {
                let heads = Heads(merged.versions, at: wall)
                if heads.exists ? heads.predates(moment) : versions.contains(where: goes) {
                    let isPlain = heads.isPlain && !versions.contains(where: \.mayHaveNumbers)
                    let needsLock = !isPlain || isRedisKey || self.usesBallots(in: first.name.bucket)
                    victims.append(
                        ClearVictim(
                            name: first.name,
                            way: needsLock ? .locked(moment, listed: merged) : .endMark(after: merged),
                            isLiving: heads.exists))
                    continue
                }
                // The key is not cleared as a whole. Send a plain delete only if a stale owner still has an old
                // version.
                if versions.count == merged.versions.count { continue }
            }
            guard versions.contains(where: goes) else { continue }
            let isLiving = merged.versions.contains(where: goes)
            let isBuiltOn = isRedisKey || merged.versions.contains { $0.isCounter || $0.collectionKind != nil }
            let needsLock = moment.isExact && !byRules && isLiving && isBuiltOn
            let way: ClearVictim.Way = needsLock ? .locked(moment, listed: merged) : .delete(context)
            victims.append(ClearVictim(name: first.name, way: way, isLiving: isLiving))
        }
        return victims
    }

    private mutating func siblings(in entry: NamedRecord) -> Siblings {
        if let siblings = try? Siblings(encoded: entry.record) { return siblings }
        self.counters.malformedMessages += 1
        return Siblings()
    }

    private mutating func onDeleted(_ index: Int, _ place: Int, _ response: ClientResponse) {
        guard case .deleting(let request, let next) = self.clears[index].phase else { return }
        let victim = self.clears[index].victims[place]
        self.clears[index].pending -= 1
        switch response {
        case .stored: if victim.isLiving { self.clears[index].deleted += 1 }
        case .failed(let failure):
            let position = ListPosition(of: victim.name.token)
            if self.clears[index].failure.map({ position < $0.position }) ?? true {
                self.clears[index].failure = (position, failure)
            }
        default: break
        }
        self.sendDeletes(index)
        guard self.clears[index].pending == 0 else { return }
        let deleted = self.clears[index].deleted
        let unsent = self.clears[index].victims.dropFirst(self.clears[index].sent).first
        guard let (position, failure) = self.clears[index].failure else {
            let end = unsent.map { ListPosition(of: $0.name.token) } ?? next
            return self.endClear(index, .cleared(ClearedKeys(deleted: deleted, next: end)))
        }
        // The next page begins at the failed key, so the client retries it. Report the failure only if nothing was
        // done.
        let hasComeForward = deleted > 0 || position > request.from
        self.endClear(
            index, hasComeForward ? .cleared(ClearedKeys(deleted: deleted, next: position)) : .failed(failure))
    }

    // MARK: - Answers and the end

    /// Processes the responses that clear operations have received during this step.
    mutating func continueClears() {
        while !self.clearAnswers.isEmpty {
            var answers: [ClearAnswer] = []
            swap(&answers, &self.clearAnswers)
            for answer in answers {
                guard let index = self.clears.index(of: answer.tag) else { continue }
                switch self.clears[index].phase {
                case .collecting: self.onExactMoment(index, answer.place, answer.response)
                case .fixing: self.onDatedMoment(index, answer.response)
                case .deleting: self.onDeleted(index, answer.place, answer.response)
                case .listing, .counting: break
                }
            }
        }
    }

    mutating func endClear(_ index: Int, _ response: ClientResponse) {
        let operation = self.clears.remove(index)
        if case .deleting(let request, _) = operation.phase, case .cleared(let page) = response {
            self.clientJobs.note(request, page, at: self.now.instant)
        }
        self.answer(operation.target, response)
    }

    /// Excludes silent owners and ends operations that are past their deadline. Deletes and requests for a cutoff have
    /// their own timeouts.
    mutating func expireClears() {
        guard self.clears.count > 0 else { return }
        let now = self.now
        self.found.removeAll(keepingCapacity: true)
        self.clears.indices(into: &self.found) { $0.isLate(at: now.instant) }
        let late = self.found
        for index in late {
            if case .counting = self.clears[index].phase {
                self.endCounting(index)
            } else if now.instant >= self.clears[index].deadline {
                self.counters.timeouts += 1
                self.endClear(index, .failed(.timeout))
            } else {
                self.leaveOut(self.clears[index].waiting, ofClear: index)
            }
        }
    }

    /// Repeats the listings that wait for the unreachable `node`, without it.
    mutating func failClears(at node: NodeID) {
        guard self.clears.count > 0 else { return }
        self.found.removeAll(keepingCapacity: true)
        self.clears.indices(into: &self.found) { $0.waiting.contains(node) }
        let concerned = self.found
        for index in concerned { self.leaveOut([node], ofClear: index) }
    }
}

extension ClearOperation {
    /// Whether a listing or the key counts have taken too long.
    fileprivate func isLate(at now: Instant) -> Bool {
        switch self.phase {
        case .listing(_, _, let ends), .counting(_, _, let ends): now >= ends || now >= self.deadline
        case .collecting, .fixing, .deleting: false
        }
    }
}
