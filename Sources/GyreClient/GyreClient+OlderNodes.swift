import GyreBase
import GyreData
import GyreMessages

/// Key operations for nodes older than `FormatVersion.keyOperations`, which support only get and put.
extension GyreClient {
    /// Reads the key, applies the operation in the client, and writes the result.
    func applyInClient(
        _ request: KeyOperationRequest, readWithin readTime: CallTime, timeout: Duration?
    ) async throws(GyreError) -> KeyOutcome {
        precondition(!request.takesLock, "a client cannot lock a key")
        let get = GetRequest(name: request.name, reads: request.reads, primaryReads: request.primaryReads)
        let response = try await self.call(.get(get), within: readTime)
        let now = try await self.expiryTime(for: response, timeout: timeout)
        var key = try GyreError.on { () throws(Failure) in try KeyState(response, request.name, at: now) }
        var random = SeededRandom(seed: .random(in: 0 ... .max))
        let outcome = try GyreError.on { () throws(Failure) in try request.operation.apply(to: &key, random: &random) }
        let write: ClientRequest?
        do throws(KeyError) {
            write = try key.request(self.requests.next(), writes: request.writes, primaryWrites: request.primaryWrites)
        } catch { throw GyreError(error) }
        guard let write else { return outcome }
        guard case .stored(let context, _, _) = try await self.call(write, timeout: timeout) else {
            throw Self.unexpectedResponse
        }
        return outcome.written(context)
    }
}
