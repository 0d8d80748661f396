package import GyreMessages
import NIOCore

extension GyreClient {
    package func nextRequestID() -> RequestID { self.requests.next() }

    /// Sends all requests at once, routing each separately, without creating a task for each. The results are in
    /// request order. Without a `timeout` for all, each has the default one, which starts when it leaves the queue.
    package func call(
        all requests: [ClientRequest], timeout: Duration? = nil
    ) async -> [Result<ClientResponse, GyreError>] {
        let time = self.time(timeout)
        return await withCheckedContinuation { continuation in
            self.onLoop { client in
                var results = [Result<ClientResponse, GyreError>](repeating: .failure(.closed), count: requests.count)
                var left = requests.count
                guard let client, left > 0 else { return continuation.resume(returning: results) }
                for (place, request) in requests.enumerated() {
                    _ = client.submit(
                        RoutedOperation(request: request, deadline: time.deadline, timeout: time.timeout) { result in
                            results[place] = result
                            left -= 1
                            if left == 0 { continuation.resume(returning: results) }
                        })
                }
            }
        }
    }
}
