package import GyreMessages
import NIOCore

extension GyreClient {
    /// Sends all requests at once, routing each separately, without creating a task for each. The results are in
    /// request order.
    package func call(all requests: [ClientRequest], timeout: Duration) async -> [Result<ClientResponse, GyreError>] {
        let deadline = NIODeadline.now() + self.amount(timeout)
        return await withCheckedContinuation { continuation in
            self.onLoop { client in
                var results = [Result<ClientResponse, GyreError>](repeating: .failure(.closed), count: requests.count)
                var left = requests.count
                guard let client, left > 0 else { return continuation.resume(returning: results) }
                for (place, request) in requests.enumerated() {
                    _ = client.submit(
                        RoutedOperation(request: request, deadline: deadline) { result in
                            results[place] = result
                            left -= 1
                            if left == 0 { continuation.resume(returning: results) }
                        })
                }
            }
        }
    }
}
