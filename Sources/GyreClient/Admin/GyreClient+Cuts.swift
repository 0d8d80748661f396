package import GyreBase
package import GyreMessages
import NIOCore

extension GyreClient {
    /// Asks `node` about a consistent cut. The request is repeated while the node is overloaded, for at most `timeout`.
    package func cut(
        _ request: CutRequest, at node: NodeID, timeout: Duration
    ) async throws(GyreError) -> CutResponse {
        let deadline = NIODeadline.now() + self.amount(timeout)
        var pause = Duration.milliseconds(20)
        while true {
            do throws(GyreError) {
                guard case .cut(let response) = try await self.ask(node, .admin(.cut(request)), until: deadline) else {
                    throw Self.unexpectedResponse
                }
                return response
            } catch {
                guard error.code == .overloaded, NIODeadline.now() < deadline else { throw error }
            }
            // It is safe to ignore a cancellation here, because the next request then fails at once.
            try? await Task.sleep(for: pause)
            pause = min(pause * 2, .seconds(1))
        }
    }
}
