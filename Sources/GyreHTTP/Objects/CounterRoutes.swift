import GyreBase
import GyreClient
import GyreExecutor
import GyreMessages
import GyreReports
import GyreServer
import HTTPTypes
import NIOCore

/// Riak's counters.
extension ObjectRoutes {
    /// `GET`: returns the counter's value.
    func count(_ request: ObjectRequest) async throws(Refusal) -> Answer {
        let key = try await self.readKey(request)
        guard key.kind == nil else { throw .wrongType(key.kind, of: key.name) }
        guard let sum = try Refusal.on({ () throws(KeyError) in try key.integer() }) else {
            return Answer(.notFound, json: .object([("type", .text("counter")), ("error", .text("notfound"))]))
        }
        return Self.document(sum)
    }

    /// `POST`: changes the counter. The body is `{"increment":N}`, `{"decrement":N}` or a plain number.
    func add(_ body: ByteBuffer, to request: ObjectRequest) async throws(Refusal) -> Answer {
        let amount = try CounterUpdate.amount(in: JSONBody.small(body), "the body")
        let outcome = try await self.apply(.increment(by: amount), to: request, takesLock: false)
        guard case .incremented(let sum) = outcome else { throw Self.unexpectedResponse }
        guard request.returnsBody else { return Answer(.noContent) }
        // The increment is already stored, so a failed read must not be reported: the client would increment again. For
        // a strict key, return `sum`, which was computed under the lock, because a new read could include later
        // increments of other clients.
        guard let bucket = try? await self.bucket(of: request), !bucket.isConfiguredStrict else {
            return Self.document(sum)
        }
        let latest = try? await self.readKey(request).integer()
        return Self.document(latest ?? sum)
    }

    private static func document(_ sum: Int64) -> Answer {
        Answer(json: .object([("type", .text("counter")), ("value", .integer(sum))]))
    }
}

/// Parses the update of a counter, by itself or in a map.
enum CounterUpdate {
    /// Returns the amount to add. `place` names the update in error messages.
    static func amount(in value: JSONText, _ place: @autoclosure () -> String) throws(Refusal) -> Int64 {
        if case .integer(let number) = value { return number }
        if case .object = value {
            let object = try JSONObject(value, in: place(), known: ["increment", "decrement"])
            switch (object["increment"], object["decrement"]) {
            case (.integer(let number)?, nil): return number
            case (nil, .integer(let number)?) where number != .min: return -number
            default: break
            }
        }
        throw .badRequest("\(place()) must be an integer, {\"increment\":N} or {\"decrement\":N}")
    }
}
