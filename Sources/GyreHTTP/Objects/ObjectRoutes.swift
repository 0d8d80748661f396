import GyreBase
import GyreCausality
import GyreClient
import GyreData
import GyreMessages
import GyreServer
import HTTPTypes
import NIOCore

/// What is done with keys: read, stored, deleted. Sendable; every request goes to the node through its local client.
struct ObjectRoutes: Sendable {
    let local: LocalClient
    let limits: HTTPLimits

    /// `GET` and `HEAD`.
    func read(_ request: ObjectRequest) async throws(Refusal) -> Answer {
        var siblings = try await self.look(request, request.reads)
        if siblings.versions.isEmpty, let reads = request.absentReads, let more = try? await self.look(request, reads) {
            siblings = more
        }
        let found = self.answer(request, siblings, vtag: request.vtag)
        guard !found.hasWrongType else { throw Refusal(Failure(KeyError.wrongType)) }
        // Conditions are for what is there (RFC 9110 §13.2.1).
        guard let tag = found.tag else { return found.notFound }
        switch request.conditions.verdict(on: found.versions, at: self.local.clusterTime, answer: tag) {
        case .hold: return found.answer(boundary: Self.makeBoundary())
        case .notModified: return found.notModified(isNamed: request.conditions.nameTags)
        case .fail: throw .precondition
        }
    }

    /// `PUT` and `POST`.
    /// - Parameter location: where a key that was made up can be found; nil for a key that the client named.
    func store(
        _ request: ObjectRequest, _ value: ByteBuffer, ttl: TimeSpan?, location: String?
    ) async throws(Refusal) -> Answer {
        var seen = request.seen.map(Seen.given)
        // The node sees to `If-None-Match: *` alone; for all others the key is held until this is over.
        let isJudgedHere = request.conditions.bindWrites && !request.conditions.areOnlyAbsence
        let id = self.local.makeRequestID()
        defer { if isJudgedHere { self.local.release(id) } }
        if isJudgedHere {
            let siblings = try await self.look(request, request.reads, lock: id)
            guard request.conditions.verdict(on: siblings.versions, at: self.local.clusterTime) == .hold else {
                throw .precondition
            }
            // What was compared is what is replaced: a write in between stays beside this one instead of being lost.
            seen = seen ?? .given(siblings.context)
        }
        if seen == nil { seen = try await self.seenByWriter(request) }
        let put = PutRequest(
            id: id, name: request.name, seen: seen ?? .blind, value: value,
            metadata: request.metadata, timeToLiveMilliseconds: ttl?.timeToLiveMilliseconds,
            ifAbsent: request.conditions.areOnlyAbsence, writes: request.writes,
            primaryWrites: request.primaryWrites)
        let context = try await self.written(.put(put), request)
        var answer: Answer
        if request.returnsBody, let siblings = await self.shown(request, after: context),
            !self.answer(request, siblings).hasWrongType
        {
            answer = self.answer(request, siblings).answer(
                boundary: Self.makeBoundary(), status: location == nil ? .ok : .created)
        } else {
            answer = Answer(location == nil ? .noContent : .created)
            answer.fields.append(self.field(context, of: request))
        }
        if let location { answer.fields[.location] = location }
        return answer
    }

    /// `DELETE`.
    func delete(_ request: ObjectRequest) async throws(Refusal) -> Answer {
        var seen = request.seen
        let id = self.local.makeRequestID()
        let readsFirst = seen == nil || request.conditions.bindWrites
        defer { if readsFirst { self.local.release(id) } }
        if readsFirst {
            let siblings = try await self.look(
                request, request.reads, lock: id, headOnly: !request.conditions.bindWrites)
            if siblings.versions.isEmpty { return self.answer(request, siblings).notFound }
            guard request.conditions.verdict(on: siblings.versions, at: self.local.clusterTime) == .hold else {
                throw .precondition
            }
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
            request, siblings, vtag: vtag, contextIsForRiak: self.local.givesRiakContexts, at: self.local.clusterTime)
    }

    func field(_ context: VersionVector, of request: ObjectRequest) -> HTTPField {
        HTTPField(vectorClock: context, of: request.name, isForRiak: self.local.givesRiakContexts)
    }

    // MARK: - The node

    /// What a put without a context covers: nothing, so that concurrent writers see each other; in a bucket that shows one value
    /// only, whatever there is, because nobody would ever see the others.
    private func seenByWriter(_ request: ObjectRequest) async throws(Refusal) -> Seen {
        let bucket: BucketName
        do { bucket = try BucketName(request.name.bucket) } catch { throw .badRequest("\(error)") }
        guard case .buckets(let report) = try await self.ask(.admin(.bucketShow(bucket)), request.timeout),
            report.buckets.first?.showsLatestOnly ?? false
        else { return .blind }
        return .overwrite
    }

    /// What a get shows behind a put that succeeded; nil when it cannot say, does not know that put yet, or shows nothing any more.
    /// None of this is a failure of the put, whose client must not be told that nothing was changed.
    private func shown(_ request: ObjectRequest, after context: VersionVector) async -> Siblings? {
        guard let siblings = try? await self.look(request, request.reads), siblings.context.descends(from: context),
            !siblings.versions.isEmpty
        else { return nil }
        return siblings
    }

    /// What a get shows; without versions when there is nothing. With `hold` nobody else reads and then writes the key until that is
    /// released.
    private func look(
        _ request: ObjectRequest, _ reads: QuorumSize, lock: RequestID? = nil, headOnly: Bool = false
    ) async throws(Refusal) -> Siblings {
        let get = GetRequest(
            name: request.name, reads: reads, primaryReads: request.primaryReads, headOnly: headOnly, lock: lock)
        switch try await self.ask(.get(get), request.timeout) {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else {
                throw Refusal(.corrupt)
            }
            return siblings
        case .notFound(let context): return Siblings(context: context, sorted: [])
        default: throw Self.unexpectedResponse
        }
    }

    /// Has the executor apply an operation with the quorums of the request.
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

    /// Asks the node; a failure becomes the refusal that fits.
    func ask(_ request: ClientRequest, _ timeout: TimeSpan) async throws(Refusal) -> ClientResponse {
        let response: ClientResponse
        do {
            response = try await self.local.submit(request, timeout: timeout, trace: RequestTrace.current).get()
        } catch { throw Self.unexpectedResponse }
        if case .failed(let failure) = response {
            let isWrite =
                switch request {
                case .write, .admin(.bucketSet), .admin(.operate): true
                case .get, .list, .admin: false
                }
            throw Refusal(GyreError(failure, isRead: !isWrite))
        }
        return response
    }

    static var unexpectedResponse: Refusal {
        Refusal(.internalServerError, "failed", "the node sent an unexpected response")
    }

    /// 128 random bits: no value contains them by accident, and nobody can know them in advance.
    private static func makeBoundary() -> String {
        hexadecimal(UInt64.random(in: .min ... .max)) + hexadecimal(UInt64.random(in: .min ... .max))
    }
}
