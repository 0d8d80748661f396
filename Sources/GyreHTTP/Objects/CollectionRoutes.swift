import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import NIOCore

/// Riak's sets and maps. They are stored as the sets and hashes that Redis clients use.
extension ObjectRoutes {
    /// `GET`: returns the contents of the set or map.
    func show(_ type: DataType, _ request: ObjectRequest) async throws(Refusal) -> Answer {
        var key = try await self.readKey(request)
        try type.check(key)
        let all = try Refusal.on { () throws(KeyError) in try key.collection(type.kind) }
        guard key.exists else {
            return Answer(.notFound, json: .object([("type", .text(type.name)), ("error", .text("notfound"))]))
        }
        return self.document(type, MemberListing(all, at: key.now), key.context, request)
    }

    /// `POST`: applies the additions and removals in the document as one change.
    func change(
        _ type: DataType, _ body: ByteBuffer, _ request: ObjectRequest, _ memory: MemoryBudget
    ) async throws(Refusal) -> Answer {
        let (document, reservedBytes) = try JSONBody.large(body, in: memory)
        defer { memory.give(reservedBytes) }
        var change = try CollectionDocument(type, document, of: request.name).change
        change.returnsMembers = request.returnsBody
        let outcome = try await self.apply(.change(change), to: request, takesLock: true)
        guard case .changed(let context, let listing) = outcome else { throw Self.unexpectedResponse }
        return listing.map { self.document(type, $0, context, request) } ?? Answer(.noContent)
    }

    /// Reads the key of a counter or a collection.
    func readKey(_ request: ObjectRequest) async throws(Refusal) -> KeyState {
        let began = self.local.clusterTime
        return try self.key(in: try await self.get(request), request, fieldsAt: began)
    }

    func key(in response: ClientResponse, _ request: ObjectRequest, fieldsAt: WallTime? = nil) throws(Refusal)
        -> KeyState
    {
        do { return try KeyState(response, request.name, at: self.local.clusterTime, fieldsAt: fieldsAt) } catch {
            throw Refusal(error)
        }
    }

    private func document(
        _ type: DataType, _ listing: MemberListing, _ context: VersionVector, _ request: ObjectRequest
    ) -> Answer {
        var members: [JSONText] = []
        var map = MapValue()
        for member in listing.members {
            if type == .sets {
                members.append(.text(String(buffer: member.name)))
            } else {
                map.add(member.name, member.value, isNumber: member.isNumber)
            }
        }
        var fields: [(String, JSONText)] = [
            ("type", .text(type.name)), ("value", type == .sets ? .list(members) : map.json),
        ]
        if request.includesContext { fields.append(("context", .text(self.field(context, of: request).value))) }
        return Answer(json: .object(fields))
    }
}

extension DataType {
    var kind: Collection.Kind { self == .sets ? .set : .hash }

    /// Refuses a key that holds a value of another type.
    func check(_ key: KeyState) throws(Refusal) {
        guard !key.exists || key.kind == (self == .counters ? nil : self.kind) else {
            throw .wrongType(key.kind, of: key.name)
        }
        if self == .counters { _ = try Refusal.on { () throws(KeyError) in try key.integer() } }
    }
}

extension Refusal {
    /// Runs `body`, and converts a `KeyError` to a refusal with the same message that the Swift client reports.
    static func on<Value>(_ body: () throws(KeyError) -> Value) throws(Refusal) -> Value {
        do { return try body() } catch { throw Refusal(Failure(error)) }
    }
}
