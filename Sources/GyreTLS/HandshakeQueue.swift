import NIOCore
import Synchronization

/// Paces the TLS handshakes of one event loop. Each takes a large fraction of a millisecond of CPU time, so a burst of
/// reconnecting clients would otherwise delay all established connections.
///
/// Confined to its loop.
final class HandshakeQueue {
    /// After `work` has been spent on handshakes, they pause for `rest`, so that the loop can serve other connections.
    private static let work = TimeAmount.milliseconds(3)
    private static let rest = TimeAmount.milliseconds(1)

    private let loop: any EventLoop
    private var waiting = CircularBuffer<() -> Void>()
    private var worked = TimeAmount.zero
    private var isResting = false

    init(_ loop: any EventLoop) { self.loop = loop }

    /// Calls `handshake` now or after a pause, in order of arrival.
    func begin(_ handshake: @escaping () -> Void) {
        self.waiting.append(handshake)
        if !self.isResting { self.goOn() }
    }

    private func goOn() {
        while self.worked < Self.work, let handshake = self.waiting.popFirst() {
            let began = NIODeadline.now()
            handshake()
            self.worked = self.worked + (NIODeadline.now() - began)
        }
        guard self.worked >= Self.work else { return }
        self.isResting = true
        self.loop.assumeIsolated().scheduleTask(in: Self.rest) {
            self.isResting = false
            self.worked = .zero
            self.goOn()
        }
    }
}

/// One `HandshakeQueue` per event loop. Sendable: a lock protects the table, and each queue is used only on its own
/// loop.
package final class HandshakeQueues: Sendable {
    private let queues = Mutex<[ObjectIdentifier: NIOLoopBound<HandshakeQueue>]>([:])

    package init() {}

    /// The queue of `loop`. This must be called on that loop.
    func queue(of loop: any EventLoop) -> HandshakeQueue {
        self.queues.withLock { queues in
            if let known = queues[ObjectIdentifier(loop)] { return known }
            let made = NIOLoopBound(HandshakeQueue(loop), eventLoop: loop)
            queues[ObjectIdentifier(loop)] = made
            return made
        }.value
    }
}
