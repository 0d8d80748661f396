import GyreBase
import GyreClient
import GyreData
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
        guard let sum = try Refusal.on({ () throws(KeyError) in try key.integer() }) else {
            return Answer(.notFound, json: .object([("type", .text("counter")), ("error", .text("notfound"))]))
        }
        return Self.document(sum)
    }

    /// `POST`: changes the counter. The body is `{"increment":N}`, `{"decrement":N}` or a plain number.
    func add(_ body: ByteBuffer, to request: ObjectRequest) async throws(Refusal) -> Answer {
        let outcome = try await self.apply(.increment(by: try Self.change(in: body)), to: request, takesLock: false)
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

    private static func change(in body: ByteBuffer) throws(Refusal) -> Int64 {
        let text = body.readableBytes <= 32 ? String(buffer: body) : ""
        let words = text.split(whereSeparator: \.isWhitespace)
        if words.count == 1, let number = Int64(words[0]) { return number }
        let fields = (JSONFields(body)?.all ?? []).filter { $0.value != JSONInput.null }
        let changes = fields.filter { $0.name == "increment" || $0.name == "decrement" }
        guard changes.count < 2 else { throw .badRequest("the body must not have both increment and decrement") }
        switch changes.first {
        case ("increment", .integer(let number))?: return Int64(number)
        case ("decrement", .integer(let number))? where number != .min: return -Int64(number)
        default: break
        }
        throw .badRequest("the body must be an integer, {\"increment\":N} or {\"decrement\":N}")
    }
}
