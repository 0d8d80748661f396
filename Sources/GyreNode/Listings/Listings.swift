import GyreBase
import GyreCausality
public import GyreMessages
import GyreRing
public import NIOCore

/// Lists keys across the cluster. The coordinator walks the ring in token order, asks R owners for each range, and
/// merges their answers. A key is therefore listed if a read with that R would find it.
///
/// An owner reads only the Merkle leaves in which the bucket has live keys, so its answer may omit deleted keys. If one
/// owner lists a key that another omits, the second owner is asked again for that key.
///
/// A listing keeps no state between pages. Each page returns the next position, from which any node can continue. The
/// number of rounds per page is limited, so an empty page is not necessarily the last. Hints on fallbacks are not read.
/// In a sparse bucket, a page skips the `EmptyPartitions`.
extension Node {
    /// Starts to assemble one page of a listing.
    mutating func startList(_ request: ListRequest, _ target: ReplyTarget, timeout: TimeSpan) {
        if let failure = self.refusal(of: request, for: target) {
            if failure == .overloaded { self.counters.overloaded += 1 }
            return self.answer(target, .failed(failure))
        }
        let time = min(max(timeout, .milliseconds(1)), self.options.timeoutMost)
        let roundTimeout = time / ListOperation.roundTimeoutDivisor
        let operation = ListOperation(
            target: target, request: request, deadline: self.now.instant.advanced(by: time),
            roundTimeout: roundTimeout, position: request.from, roundEnds: self.now.instant.advanced(by: roundTimeout))
        self.nextRound(operation)
    }

    private mutating func refusal(of request: ListRequest, for target: ReplyTarget) -> Failure? {
        if self.isNoMember { return .notMember }
        // The listing of a `ClusterSurvey` includes expired keys, so it does not depend on the time.
        if self.isTimeDisputed, !target.isSurvey { return .clocksDisagree }
        if self.lists.count >= ListOperation.countMax || self.inFlight >= self.options.inFlightMax {
            return .overloaded
        }
        guard (1...ListRequest.limitMax).contains(Int(request.limit)) else {
            return .badRequest("the page size must be 1 to \(ListRequest.limitMax) keys, not \(request.limit)")
        }
        if let bucket = request.bucket, !(1...ObjectName.bucketBytesMax).contains(bucket.readableBytes) {
            return .badRequest("a bucket name must be 1 to \(ObjectName.bucketBytesMax) bytes long")
        }
        guard request.prefix.readableBytes <= ObjectName.keyBytesMax else {
            return .badRequest("a prefix must be at most \(ObjectName.keyBytesMax) bytes long")
        }
        return request.bucket.map(OrderedBucket.isName) ?? false ? self.refusalOfOrderedBuckets() : nil
    }

    /// Asks R owners for the next range of the ring. Answers the client instead if the page is complete or too few
    /// owners remain.
    private mutating func nextRound(_ operation: ListOperation) {
        var operation = operation
        if let empty = operation.emptyPartitions {
            guard let position = empty.firstToList(from: operation.position) else {
                return self.endList(operation, next: nil)
            }
            operation.position = position
        }
        if operation.isFull || operation.rounds >= ListOperation.roundsMax {
            return self.endList(operation, next: operation.position)
        }
        operation.needed =
            operation.target.isSurvey
            ? min(self.quorum.replicas, self.ring.members.count) : self.neededToList(operation.request.bucket)
        let run = self.run(from: operation.position, needed: operation.needed, leftOut: operation.leftOut)
        guard run.nodes.count >= operation.needed else {
            return self.failList(operation, got: run.nodes.count)
        }
        operation.rounds += 1
        operation.last = run.last
        operation.waiting = run.nodes
        operation.pages = []
        operation.hasAskedAgain = false
        operation.roundEnds = self.now.instant.advanced(by: operation.roundTimeout)
        let living = ListScope.living(count: self.hasAdoptedCurrent ? operation.objectsToExamine : nil)
        let question = ListQuestion(
            from: operation.position, last: run.last, bucket: operation.request.bucket,
            prefix: operation.request.prefix, scope: operation.request.bucket == nil ? .held : living)
        self.ask(run.nodes.map { ($0, question) }, for: operation)
    }

    private mutating func ask(_ questions: [(node: NodeID, ListQuestion)], for operation: ListOperation) {
        // Each round has a new tag, so that a late answer to an earlier round is ignored.
        let tag = self.lists.insert(operation)
        for (node, question) in questions where node != self.me { self.send(node, .list(tag: tag, question)) }
        for (node, question) in questions where node == self.me { self.list(question, for: node, tag) }
    }

    /// Returns the longest run of partitions from `position` that have `needed` reachable owners in common, and those
    /// owners. It returns fewer owners if even the first partition does not have enough. The run ends before any
    /// partition that `kept` cannot list, provided that `kept` can list the first one.
    ///
    /// The owners include one that is not catching up. If the first partition has none, they are all of its owners.
    func run(
        from position: ListPosition, needed: Int, leftOut: [NodeID], keeping kept: NodeID? = nil
    ) -> (nodes: [NodeID], last: Token) {
        var partition = self.ring.partition(of: position.first).index
        var nodes = self.ownersToList(partition, needed: needed, leftOut: leftOut)
        // If the only current owner has failed, the others would give an incomplete page.
        if !self.includesCurrentOwner(nodes),
            self.includesCurrentOwner(self.ownersToList(partition, needed: needed, leftOut: []))
        {
            nodes = Array(nodes.prefix(needed - 1))
        }
        let kept = kept.flatMap { nodes.contains($0) ? $0 : nil }
        // If every member owns every partition, the run is the rest of the ring.
        if nodes.count >= needed, self.ring.members.count == self.ring.ownersPerPartition,
            self.includesCurrentOwner(nodes)
        {
            partition = self.options.partitionCount - 1
        }
        while nodes.count >= needed, partition + 1 < self.options.partitionCount {
            let further = self.ownersToList(partition + 1, needed: needed, leftOut: leftOut)
            let both = nodes.filter { further.contains($0) }
            guard both.count >= needed, kept.map(both.contains) ?? true, self.includesCurrentOwner(both) else { break }
            nodes = both
            partition += 1
        }
        // Prefer this node, because reading the local disk needs no message.
        if let place = nodes.firstIndex(of: self.me) { nodes.swapAt(0, place) }
        let current = nodes.firstIndex { !self.isCatchingUp($0) } ?? nodes.count
        return (Array(nodes.prefix(max(needed, current + 1))), self.lastToken(of: partition))
    }

    func lastToken(of partition: Int) -> Token {
        let shift = UInt64(64 - self.options.partitionCount.trailingZeroBitCount)
        let end = UInt64(partition + 1)
        return Token(rawValue: end == UInt64(self.options.partitionCount) ? UInt64.max : (end << shift) - 1)
    }

    private func includesCurrentOwner(_ nodes: [NodeID]) -> Bool { nodes.contains { !self.isCatchingUp($0) } }

    /// Returns a failure if some partition has too few reachable owners to list `bucket`, and otherwise nil.
    public mutating func failure(toList bucket: ByteBuffer) -> Failure? {
        let needed = self.neededToList(bucket)
        for partition in 0..<self.options.partitionCount {
            let count = self.ownersToList(partition, needed: needed, leftOut: []).count
            if count < needed { return .unavailable(needed: UInt8(needed), got: UInt8(count)) }
        }
        return nil
    }

    /// The owners that may be asked to list a partition. Slow owners are included only if the others are too few.
    func ownersToList(_ partition: Int, needed: Int, leftOut: [NodeID]) -> [NodeID] {
        let replicas = ReplicaSet(owners: self.ring.owners(of: PartitionID(index: partition)))
        let usable = replicas.reachablePlaces { node in
            self.isReachable(node) && !leftOut.contains(node) && !(node == self.me && self.repairs.mustRebuild)
        }
        let avoided = self.avoidedPlaces(among: usable, of: replicas) { rest in
            rest.count >= needed && rest.contains { !self.isCatchingUp(replicas.node(at: $0)) }
        }
        return usable.subtracting(avoided).map { replicas.node(at: $0) }
    }

    /// Handles an owner's answer to a listing or a clear.
    mutating func onListed(from node: NodeID, _ tag: UInt64, _ answer: ListAnswer) {
        if let index = self.clears.index(of: tag) { return self.onListedToClear(from: node, index, answer) }
        guard let index = self.lists.index(of: tag), self.lists[index].waiting.contains(node) else { return }
        guard case .page(let entries, let next) = answer,
            self.isSound(entries, next, from: self.lists[index].position, to: self.lists[index].last)
        else {
            return self.leaveOut([node], of: index)
        }
        self.lists[index].waiting.removeAll { $0 == node }
        self.lists[index].pages.append(ListPage(node: node, entries: entries, next: next))
        guard self.lists[index].waiting.isEmpty else { return }
        var operation = self.lists.remove(index)
        let findings = self.findings(of: operation)
        if !operation.hasAskedAgain, operation.request.bucket != nil {
            let questions = operation.questionsAgain(findings)
            if !questions.isEmpty {
                operation.hasAskedAgain = true
                operation.waiting = questions.map(\.node)
                return self.ask(questions, for: operation)
            }
        }
        let isThrough = operation.take(findings)
        if isThrough { return self.endList(operation, next: nil) }
        if findings.contains(where: \.isLive) {
            self.nextRound(operation)
        } else {
            self.continueAfterEmptyRound(operation)
        }
    }

    /// Requests the key counts of all nodes before the next round, if that is likely to save messages.
    private mutating func continueAfterEmptyRound(_ operation: ListOperation) {
        // A `ClusterSurvey` also needs expired values and delete markers, which the key counts omit.
        guard let bucket = operation.request.bucket, !operation.target.isSurvey, !operation.hasPlannedKeyCounts else {
            return self.nextRound(operation)
        }
        var operation = operation
        operation.hasPlannedKeyCounts = true
        let plan = self.planKeyCounts(
            of: bucket, in: operation.position.first...Token(rawValue: .max),
            keysWanted: Int(operation.request.limit) - operation.names.count, leftOut: operation.leftOut)
        guard let plan else { return self.nextRound(operation) }
        operation.emptyPartitions = plan.empty
        // When this time is up, `expireLists` continues with the counts that have arrived.
        operation.roundEnds = self.now.instant.advanced(by: operation.roundTimeout)
        let tag = self.lists.insert(operation)
        self.requestKeyCounts(of: bucket, from: plan.peers, tag: tag, timeout: operation.roundTimeout)
    }

    /// Handles a node's answer to the request for its key counts.
    mutating func onCountedToList(from node: NodeID, _ index: Int, _ counts: KeyCounts?) {
        guard self.lists[index].waiting.isEmpty else { return }
        self.lists[index].emptyPartitions?.take(counts, from: node)
        guard self.lists[index].emptyPartitions?.isComplete ?? false else { return }
        let operation = self.lists.remove(index)
        self.nextRound(operation)
    }

    /// Whether an owner's answer is valid: it is sorted, lies within the requested range, and makes progress.
    mutating func isSound(
        _ entries: [NamedRecord], _ next: ListPosition?, from position: ListPosition, to last: Token
    ) -> Bool {
        let isInOrder = zip(entries, entries.dropFirst()).allSatisfy { $0.name < $1.name }
        let isInRun =
            entries.first.map { ListPosition(of: $0.name.token) >= position } ?? true
            && entries.last.map { $0.name.token <= last } ?? true
        let isForward = next.map { $0 > position && $0.first <= last } ?? true
        if isInOrder, isInRun, isForward { return true }
        self.counters.malformedMessages += 1
        return false
    }

    /// Merges the owners' answers for each object, in storage order, up to the position that all of them have reached.
    private mutating func findings(of operation: ListOperation) -> [ListFinding] {
        let bound = operation.bound
        var entries: [(page: Int, entry: NamedRecord)] = []
        for (index, page) in operation.pages.enumerated() {
            for entry in page.entries {
                if let bound, ListPosition(of: entry.name.token) >= bound { break }
                entries.append((index, entry))
            }
        }
        entries.sort { $0.entry.name < $1.entry.name }
        var findings: [ListFinding] = []
        var start = 0
        while start < entries.count {
            let name = entries[start].entry.name
            var merged = Siblings()
            var pages: UInt64 = 0
            while start < entries.count, entries[start].entry.name == name {
                // The owners usually agree, and a merge with the same record changes nothing.
                if pages == 0 || entries[start].entry.record != entries[start - 1].entry.record {
                    do { merged.merge(try Siblings(encoded: entries[start].entry.record)) } catch {
                        self.counters.malformedMessages += 1
                    }
                }
                pages |= 1 << UInt64(entries[start].page)
                start += 1
            }
            let isLive =
                merged.versions.count > 1 && self.showsOne(in: name.bucket)
                ? Heads(merged.versions, at: self.now.wall).exists : !merged.kept(at: self.now.wall).versions.isEmpty
            // A `ClusterSurvey` also lists expired values and end marks, which could override another cluster's value.
            let isShown = operation.target.isSurvey ? !merged.versions.isEmpty : isLive
            findings.append(ListFinding(name: name, isLive: isShown, pages: pages))
        }
        return findings
    }

    private mutating func endList(_ operation: ListOperation, next: ListPosition?) {
        self.answer(operation.target, .listed(ListedNames(names: operation.names, next: next)))
    }

    /// Returns the partial page if the listing has made progress, and otherwise fails it. If the owners are still
    /// unavailable, the client's next request fails.
    private mutating func failList(_ operation: ListOperation, got: Int) {
        if operation.hasComeForward { return self.endList(operation, next: operation.position) }
        if self.isLostEverywhere(operation.position.first) { return self.answer(operation.target, .failed(.corrupt)) }
        self.counters.unavailable += 1
        let failure = Failure.unavailable(needed: UInt8(operation.needed), got: UInt8(clamping: got))
        self.answer(operation.target, .failed(failure))
    }

    private mutating func leaveOut(_ nodes: [NodeID], of index: Int) {
        var operation = self.lists.remove(index)
        operation.leftOut += nodes
        self.nextRound(operation)
    }

    /// Ends listings that are past their deadline, and excludes silent owners.
    mutating func expireLists() {
        let now = self.now
        self.found.removeAll(keepingCapacity: true)
        self.lists.indices(into: &self.found) { now.instant >= $0.roundEnds || now.instant >= $0.deadline }
        let late = self.found
        for index in late {
            if now.instant >= self.lists[index].deadline {
                let operation = self.lists.remove(index)
                self.counters.timeouts += 1
                self.failList(operation, got: operation.pages.count)
            } else {
                self.leaveOut(self.lists[index].waiting, of: index)
            }
        }
    }

    /// Repeats the rounds that wait for the unreachable `node`, without it.
    mutating func failLists(at node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.lists.indices(into: &self.found) { $0.waiting.contains(node) }
        let concerned = self.found
        for index in concerned { self.leaveOut([node], of: index) }
    }
}
