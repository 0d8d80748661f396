import GyreBase
import GyreCausality
import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import NIOCore

/// Sets and maps as Riak has them: the sets and hashes of Redis clients.
extension ObjectRoutes {
    /// `GET`: what it holds.
    func show(_ type: DataType, _ request: ObjectRequest) async throws(Refusal) -> Answer {
        let found = try await self.read(type, request)
        guard found.all.count(at: found.now) > 0 else {
            return Answer(.notFound, json: .object([("type", .text(type.name)), ("error", .text("notfound"))]))
        }
        return self.document(type, found, found.context, request)
    }

    /// `POST`: adds and removes what the document says, as one change.
    func change(_ type: DataType, _ body: ByteBuffer, _ request: ObjectRequest) async throws(Refusal) -> Answer {
        let changes = try CollectionChanges(type, body, of: request.name)
        // Nobody else changes it in between.
        let id = self.local.makeRequestID()
        defer { self.local.release(id) }
        var found = try await self.read(type, request, hold: id)
        try changes.apply(to: &found.all, at: found.now)
        var context = found.context
        if found.all.isChanged {
            let (value, metadata) = found.written
            let put = PutRequest(
                id: id, name: request.name, seen: .given(found.context), value: value, metadata: metadata,
                timeToLiveMilliseconds: found.left, writes: request.writes, primaryWrites: request.primaryWrites)
            context = try await self.written(.put(put), request)
        }
        return request.returnsBody ? self.document(type, found, context, request) : Answer(.noContent)
    }

    /// What is there, or an empty one.
    private func read(
        _ type: DataType, _ request: ObjectRequest, hold: RequestID? = nil
    ) async throws(Refusal) -> ReadCollection {
        let kind: Collection.Kind = type == .sets ? .set : .hash
        let get = GetRequest(name: request.name, reads: request.reads, primaryReads: request.primaryReads, hold: hold)
        switch try await self.ask(.get(get), request.timeout) {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record), let found = ReadCollection(siblings, at: .current),
                found.all.kind == kind
            else { throw .badRequest("there is a value of another type under this key") }
            return found
        case .notFound(let context): return ReadCollection(kind, context, at: .current)
        default: throw Self.nonsense
        }
    }

    private func document(
        _ type: DataType, _ found: ReadCollection, _ context: VersionVector, _ request: ObjectRequest
    ) -> Answer {
        var members: [JSONText] = []
        var map = MapValue()
        found.all.forEach(at: found.now) { key, value in
            if type == .sets {
                members.append(.text(String(buffer: key)))
            } else {
                map.add(key, value, isNumber: found.all.isNumber(key))
            }
            return true
        }
        var fields: [(String, JSONText)] = [
            ("type", .text(type.name)), ("value", type == .sets ? .list(members) : map.json),
        ]
        if request.includesContext { fields.append(("context", .text(self.field(context, of: request).value))) }
        return Answer(json: .object(fields))
    }
}
