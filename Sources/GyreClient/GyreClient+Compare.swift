package import GyreBase
package import GyreMessages
import NIOCore

extension GyreClient {
    /// Queries the local replica of a partition on `node`. The request is repeated while the node is overloaded, for at
    /// most `timeout`.
    package func compare(
        _ partition: Int, _ question: ExchangeQuestion, at node: NodeID, timeout: Duration
    ) async throws(GyreError) -> ExchangeAnswer {
        let deadline = NIODeadline.now() + self.amount(timeout)
        let request = ClientRequest.admin(.compare(partition: UInt32(clamping: partition), question))
        var pause = Duration.milliseconds(20)
        while true {
            guard case .compared(let answer) = try await self.ask(node, request, until: deadline) else {
                throw Self.unexpectedResponse
            }
            guard answer == .overloaded else { return answer }
            guard NIODeadline.now() < deadline, (try? await Task.sleep(for: pause)) != nil else {
                throw GyreError(Failure.overloaded)
            }
            pause = min(pause * 2, .seconds(1))
        }
    }
}
