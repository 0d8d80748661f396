import GyreAdmin
import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreMessages
import GyreServer
import HTTPTypes
import NIOCore

/// The endpoints that read, store and delete keys. Every request goes to the node through its local client. Sendable.
struct ObjectRoutes: Sendable {
    let local: LocalClient
    let limits: HTTPLimits

    /// Parses a request, and applies or refuses the parameters that depend on the cluster's settings.
    func request(for name: ObjectName, _ query: Query, _ head: HTTPRequest) async throws(Refusal) -> ObjectRequest {
        var request = try ObjectRequest(name, query, head.headerFields, self.limits)
        let safety = try SafetyParameters(query)
        if safety.affectQuorums {
            let bucket = try await self.bucket(of: request)
            safety.raiseQuorums(of: &request, in: bucket)
        }
        guard safety.requiresSync, head.method != .get, head.method != .head else { return request }
        // This query fails only when the node is shutting down, in which case refusing is also correct.
        guard (try? await self.local.allNodesSync().get()) == true else {
            throw .badRequest(
                "sync_on_write cannot be guaranteed, because not all nodes are known to sync every write; "
                    + "nothing was changed",
                try: "run all nodes with --durability always, or omit sync_on_write")
        }
        return request
    }

    /// `GET` and `HEAD`.
    func read(_ request: ObjectRequest) async throws(Refusal) -> Answer {
        let response = try await self.get(request)
        let siblings = try Self.siblings(in: response)
        let found = self.answer(request, siblings, vtag: request.vtag)
        guard !found.hasWrongType else { return try self.answerForCollection(request, response, siblings) }
        // Preconditions are ignored if the key does not exist (RFC 9110 §13.2.1).
        guard let tag = found.tag else { return found.notFound }
        switch request.conditions.verdict(on: found.versions, at: self.local.clusterTime, answer: tag) {
        case .pass: return found.answer()
        case .notModified: return found.notModified(isNamed: request.conditions.nameTags)
        case .fail: throw .precondition
        }
    }

    /// `PUT` and `POST`.
    /// - Parameter location: The URL path of a generated key, or nil if the client named the key.
    func store(
        _ request: ObjectRequest, _ value: ByteBuffer, ttl: TimeSpan?, location: String?
    ) async throws(Refusal) -> Answer {
        let (context, shown) = try await self.put(request, value, ttl: ttl)
        var answer: Answer
        if let siblings = shown, !self.answer(request, siblings).hasWrongType {
            answer = self.answer(request, siblings).answer(status: location == nil ? .ok : .created)
        } else {
            answer = Answer(location == nil ? .noContent : .created)
            answer.fields.append(self.field(context, of: request))
        }
        if let location { answer.fields[.location] = location }
        return answer
    }

    /// Writes the value. Returns the write's context, and the siblings for the response if `returnbody=true`.
    private func put(
        _ request: ObjectRequest, _ value: ByteBuffer, ttl: TimeSpan?
    ) async throws(Refusal) -> (context: VersionVector, shown: Siblings?) {
        let bucket = request.seen == nil || request.returnsBody ? try await self.bucket(of: request) : nil
        // Without a context, a put adds a sibling. Under `lww` it overwrites, because reads show only one value.
        let seen: Seen = request.seen.map(Seen.given) ?? (bucket?.conflicts == .lww ? .overwrite : .blind)
        let id = self.local.makeRequestID()
        var put = PutRequest(
            id: id, name: request.name, seen: seen, value: value, metadata: request.metadata,
            timeToLiveMilliseconds: ttl?.timeToLiveMilliseconds, writes: request.writes,
            primaryWrites: request.primaryWrites)
        let conditions = request.conditions
        let showsOwnWrite = request.returnsBody && bucket?.isStrict == true
        // Let the node check `If-None-Match: *`, unless the request overrides the bucket's R or PR or needs a lock.
        put.ifAbsent =
            conditions.areOnlyAbsence && !showsOwnWrite && request.reads == .standard
            && request.primaryReads == .standard
        let takesLock = showsOwnWrite || conditions.bindWrites && !put.ifAbsent
        defer { if takesLock { self.local.release(id) } }
        var writtenValue: WrittenValue?
        if takesLock {
            let needsValues = conditions.bindWrites && !conditions.areOnlyAbsence
            let read = try Self.siblings(
                in: try await self.look(request, request.reads, lock: id, headOnly: !needsValues))
            if conditions.areOnlyAbsence, !read.versions.isEmpty { throw Refusal(Failure.exists) }
            try conditions.checkWrite(over: read, at: self.local.clusterTime)
            // Replace only the versions that were compared, so that a concurrent write survives as a sibling.
            if request.seen == nil || conditions.areOnlyAbsence { put.seen = .given(read.context) }
            if showsOwnWrite, let bucket {
                writtenValue = WrittenValue(put, after: read, in: bucket, at: self.local.clusterTime)
            }
        }
        let context = try await self.written(.put(writtenValue?.put ?? put), request)
        guard request.returnsBody else { return (context, nil) }
        if let siblings = writtenValue?.siblings(after: context) { return (context, siblings) }
        let shown = await self.shown(request, after: context)
        let isOtherWrite = showsOwnWrite && shown?.versions.map(\.value) != [value]
        return (context, isOtherWrite ? nil : shown)
    }

    /// `DELETE`. If `type` is given, a key of another type is refused, because Gyre, unlike Riak, stores all types in
    /// the same buckets.
    func delete(_ request: ObjectRequest, type: DataType? = nil) async throws(Refusal) -> Answer {
        var seen = request.seen
        let id = self.local.makeRequestID()
        let readsFirst = seen == nil || request.conditions.bindWrites
        defer { if readsFirst { self.local.release(id) } }
        // A delete with a context cannot remove values written after this type check, so the check needs no lock.
        if !readsFirst, let type { try type.check(try await self.readKey(request)) }
        if readsFirst {
            let response = try await self.look(
                request, request.reads, lock: id, headOnly: !request.conditions.bindWrites && type == nil)
            try type?.check(try self.key(in: response, request))
            let siblings = try Self.siblings(in: response)
            if siblings.versions.isEmpty { return self.answer(request, siblings).notFound }
            try request.conditions.checkWrite(over: siblings, at: self.local.clusterTime)
            seen = seen ?? siblings.context
        }
        let delete = DeleteRequest(
            id: id, name: request.name, seen: seen.map(Seen.given) ?? .blind,
            writes: request.writes, primaryWrites: request.primaryWrites)
        let context = try await self.written(.delete(delete), request)
        var answer = Answer(.noContent)
        answer.fields.append(self.field(context, of: request))
        return answer
    }

    private func answer(_ request: ObjectRequest, _ siblings: Siblings, vtag: String? = nil) -> ObjectAnswer {
        ObjectAnswer(
            request, siblings, vtag: vtag, at: self.local.clusterTime)
    }

    func field(_ context: VersionVector, of request: ObjectRequest) -> HTTPField {
        HTTPField(vectorClock: context, of: request.name)
    }

    // MARK: - The node

    /// The properties of the key's bucket on this node.
    func bucket(of request: ObjectRequest) async throws(Refusal) -> Bucket {
        let name: BucketName
        do { name = try BucketName(request.name.bucket) } catch { throw .badRequest("\(error)") }
        let response = try await self.ask(.admin(.bucketShow(name)), request.timeout)
        do { return try GyreClient.bucket(in: BucketQuestion.answer(toClient: response)) } catch {
            throw Refusal(error)
        }
    }

    /// Reads the key after a successful put. Returns nil if the read fails, does not reflect the put yet, or finds no
    /// value. None of these cases may fail the request, because the put has already taken effect.
    private func shown(_ request: ObjectRequest, after context: VersionVector) async -> Siblings? {
        guard let siblings = try? Self.siblings(in: await self.look(request, request.reads)),
            siblings.context.descends(from: context),
            !siblings.versions.isEmpty
        else { return nil }
        return siblings
    }

    /// Reads the key. With `notfound_ok=false`, a key that is not found is read again from a majority of its owners.
    func get(_ request: ObjectRequest) async throws(Refusal) -> ClientResponse {
        let response = try await self.look(request, request.reads)
        guard case .notFound = response, let reads = request.absentReads else { return response }
        // Require a majority of the key's actual owners. A fallback node knows nothing about earlier writes, and a
        // small cluster has fewer than N owners.
        guard case .location(let location) = try await self.ask(.admin(.locate(request.name)), request.timeout) else {
            throw Refusal(.unexpectedResponse)
        }
        var wider = request
        wider.primaryReads = .count(UInt8(clamping: location.owners.count / 2 + 1))
        // As in Riak, an unreachable minority does not turn "not found" into an error.
        if reads == .all, let more = try? await self.look(wider, .all) { return more }
        return try await self.look(wider, wider.primaryReads)
    }

    /// Reads the key once. If `lock` is given, the key stays locked until the write with that ID ends or the lock is
    /// released.
    private func look(
        _ request: ObjectRequest, _ reads: QuorumSize, lock: RequestID? = nil, headOnly: Bool = false
    ) async throws(Refusal) -> ClientResponse {
        var get = GetRequest(
            name: request.name, reads: reads, primaryReads: request.primaryReads, headOnly: headOnly, lock: lock)
        get.isForCondition = request.conditions.bindWrites
        return try await self.ask(.get(get), request.timeout)
    }

    /// Extracts the siblings from the response to a get. The result has no versions if the key does not exist.
    private static func siblings(in response: ClientResponse) throws(Refusal) -> Siblings {
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else {
                throw Refusal(.corrupt)
            }
            return siblings
        case .notFound(let context): return Siblings(context: context, sorted: [])
        default: throw Self.unexpectedResponse
        }
    }

    /// Sends an operation to the executor, with the quorums of the request.
    func apply(_ operation: KeyOperation, to request: ObjectRequest, takesLock: Bool) async throws(Refusal)
        -> KeyOutcome
    {
        var sent = KeyOperationRequest(operation, on: request.name)
        sent.reads = request.reads
        sent.primaryReads = request.primaryReads
        sent.writes = request.writes
        sent.primaryWrites = request.primaryWrites
        sent.takesLock = takesLock
        switch try await self.ask(.admin(.operate(sent)), request.timeout) {
        case .operated(.readTimedOut): throw Refusal(GyreError(.timeout, isRead: true))
        case .operated(let outcome): return outcome
        default: throw Self.unexpectedResponse
        }
    }

    private func written(_ write: ClientRequest, _ request: ObjectRequest) async throws(Refusal) -> VersionVector {
        guard case .stored(let context, _, _) = try await self.ask(write, request.timeout) else {
            throw Self.unexpectedResponse
        }
        return context
    }

    /// Sends a request to the node, and converts a failure to the corresponding refusal.
    func ask(_ request: ClientRequest, _ timeout: TimeSpan) async throws(Refusal) -> ClientResponse {
        let response: ClientResponse
        do {
            response = try await self.local.submit(request, timeout: timeout, trace: RequestTrace.current).get()
        } catch { throw Self.unexpectedResponse }
        if case .failed(let failure) = response {
            let isWrite =
                switch request {
                case .write, .admin(.bucketSet), .admin(.operate): true
                case .get, .list, .query, .admin: false
                }
            throw Refusal(GyreError(failure, isRead: !isWrite))
        }
        return response
    }

    static var unexpectedResponse: Refusal {
        Refusal(.internalServerError, "failed", "the node sent an unexpected response")
    }
}
