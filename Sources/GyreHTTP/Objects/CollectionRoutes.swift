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
    func show(_ kind: Collection.Kind, _ request: ObjectRequest) async throws(Refusal) -> Answer {
        let type = ("type", JSONText.text(Self.typeName(kind)))
        let found = try await self.read(kind, request)
        guard found.all.count(at: found.now) > 0 else {
            return Answer(.notFound, json: .object([type, ("error", .text("notfound"))]))
        }
        return Answer(json: .object([type, ("value", Self.shown(found))]))
    }

    /// `POST`: adds and removes what the document says, as one change.
    func change(
        _ kind: Collection.Kind, _ body: ByteBuffer, _ request: ObjectRequest
    ) async throws(Refusal) -> Answer {
        let changes = try CollectionChanges(kind, body)
        // Nobody else changes it in between.
        let id = self.local.makeRequestID()
        defer { self.local.release(id) }
        var found = try await self.read(kind, request, hold: id)
        let most = max(found.all.bytes, Collection.bytesMax)
        try changes.apply(to: &found.all, at: found.now)
        guard found.all.bytes <= most else { throw Refusal(.tooLarge(limit: UInt64(Collection.bytesMax))) }
        if found.all.isChanged {
            let (value, metadata) = found.written
            let put = PutRequest(
                id: id, name: request.name, seen: .given(found.context), value: value, metadata: metadata,
                timeToLiveMilliseconds: found.left, writes: request.writes, primaryWrites: request.primaryWrites)
            _ = try await self.ask(.put(put), request.timeout)
        }
        return request.returnsBody ? try await self.show(kind, request) : Answer(.noContent)
    }

    /// What is there, or an empty one.
    private func read(
        _ kind: Collection.Kind, _ request: ObjectRequest, hold: RequestID? = nil
    ) async throws(Refusal) -> ReadCollection {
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

    private static func typeName(_ kind: Collection.Kind) -> String { kind == .set ? "set" : "map" }

    private static func shown(_ found: ReadCollection) -> JSONText {
        var members: [JSONText] = []
        var fields: [(String, JSONText)] = []
        found.all.forEach(at: found.now) { key, value in
            let name = String(buffer: key)
            if found.all.kind == .set {
                members.append(.text(name))
            } else if found.all.isNumber(key), let number = Tally.number(value) {
                fields.append((name + CollectionChanges.counter, .integer(number)))
            } else {
                fields.append((name + CollectionChanges.register, .text(String(buffer: value))))
            }
            return true
        }
        return found.all.kind == .set ? .list(members) : .object(fields)
    }
}
