import Dispatch
import GyreStorage
import NIOCore
import Synchronization

/// A FIFO queue that passes long requests from one storage thread to another. `LevelDBOptions.queueMax` limits its
/// length.
final class RequestQueue: Sendable {
    private let requests = Mutex(CircularBuffer<StorageRequest>())
    private let signals = DispatchSemaphore(value: 0)

    func append(_ request: StorageRequest) {
        self.requests.withLock { $0.append(request) }
        self.signals.signal()
    }

    /// Waits for the next request. Returns nil once the queue is closed and empty.
    func take() -> StorageRequest? {
        self.signals.wait()
        return self.requests.withLock { $0.popFirst() }
    }

    /// Closes the queue. Nothing may be appended afterward.
    func close() { self.signals.signal() }
}
