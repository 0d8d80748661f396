import GyreBase
import GyreCausality
import GyreClient
import GyreData
import GyreMessages
import GyreReports
import GyreServer
import GyreSystem
import HTTPTypes
import NIOCore

/// Sets and maps as Riak has them: the sets and hashes of Redis clients.
extension ObjectRoutes {
    /// `GET`: what it holds.
    func show(_ type: DataType, _ request: ObjectRequest) async throws(Refusal) -> Answer {
        var key = try await self.readKey(request)
        let all = try Refusal.on { () throws(KeyError) in try key.collection(type.kind) }
        guard key.exists else {
            return Answer(.notFound, json: .object([("type", .text(type.name)), ("error", .text("notfound"))]))
        }
        return self.document(type, all, at: key.now, key.context, request)
    }

    /// `POST`: adds and removes what the document says, as one change.
    func change(_ type: DataType, _ body: ByteBuffer, _ request: ObjectRequest) async throws(Refusal) -> Answer {
        let changes = try CollectionChanges(type, body, of: request.name)
        // Nobody else changes it in between.
        let id = self.local.makeRequestID()
        defer { self.local.release(id) }
        var key = try await self.readKey(request, lock: id)
        var all = try Refusal.on { () throws(KeyError) in try key.collection(type.kind) }
        try changes.apply(to: &all, at: key.now)
        try Refusal.on { () throws(KeyError) in try key.change(type.kind) { $0 = all } }
        let context = try await self.writeKey(key, id, request)
        return request.returnsBody ? self.document(type, all, at: key.now, context, request) : Answer(.noContent)
    }

    /// Reads the key of a counter or a collection.
    func readKey(_ request: ObjectRequest, lock: RequestID? = nil) async throws(Refusal) -> KeyState {
        let get = GetRequest(name: request.name, reads: request.reads, primaryReads: request.primaryReads, lock: lock)
        let response = try await self.ask(.get(get), request.timeout)
        do { return try KeyState(response, request.name, at: .current) } catch { throw Refusal(error) }
    }

    /// Stores what was changed, if anything was; returns the key's context afterwards.
    func writeKey(_ key: KeyState, _ id: RequestID, _ request: ObjectRequest) async throws(Refusal) -> VersionVector {
        let write = try Refusal.on { () throws(KeyError) in
            try key.request(id, writes: request.writes, primaryWrites: request.primaryWrites)
        }
        guard let write else { return key.context }
        return try await self.written(write, request)
    }

    private func document(
        _ type: DataType, _ all: Collection, at now: UInt64, _ context: VersionVector, _ request: ObjectRequest
    ) -> Answer {
        var members: [JSONText] = []
        var map = MapValue()
        all.forEach(at: now) { key, value in
            if type == .sets {
                members.append(.text(String(buffer: key)))
            } else {
                map.add(key, value, isNumber: all.isNumber(key))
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

extension DataType {
    fileprivate var kind: Collection.Kind { self == .sets ? .set : .hash }
}

extension Refusal {
    /// Words what a key refuses as the Swift client does.
    static func on<Value>(_ body: () throws(KeyError) -> Value) throws(Refusal) -> Value {
        do { return try body() } catch { throw Refusal(GyreError(error)) }
    }
}
