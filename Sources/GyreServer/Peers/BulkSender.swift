import GyreBase
import GyreMembership
import GyreMessages
import GyreWire
import Logging
import NIOCore

/// Sends the long messages of a link over a second connection, so that they do not delay its other messages.
///
/// The connection is opened for a long message and closed after it. The peer closes its side once it has read everything,
/// which releases the short messages that had to wait. Confined to the shell's loop.
final class BulkSender {
    /// The maximum number of messages per connection. `BulkQueue` remembers their keys until the connection is closed.
    private static let messagesPerConnectionMax = 16
    /// After a failed dial, long messages use the link itself for this long.
    private static let redialDelay = TimeSpan.seconds(10)
    /// The maximum length of `forwardTags`. It far exceeds the number of long forwarded requests that can be sent
    /// before the node retries the first.
    private static let forwardTagsMax = 1_024

    private let shell: NodeShell
    private let node: NodeID
    private let bytesMax: Int
    /// Nil once the link has ended.
    private var link: PeerLink?
    private var queue = BulkQueue()
    private var values: WaitingValues
    /// The tags of the most recent long forwarded requests that `send` accepted.
    private var forwardTags = CircularBuffer<UInt64>()
    private var connection: BulkConnection?
    /// Whether a dial, a write or a close is in progress. Its completion calls `advance`.
    private var isWaiting = false
    private var dialAt = Instant.start
    /// The unwritten bytes of the current frame.
    private var frameBytes = 0
    /// The bytes that are currently charged to the memory budget.
    private var countedBytes = 0

    init(link: PeerLink, to node: NodeID, shell: NodeShell) {
        self.link = link
        self.node = node
        self.shell = shell
        self.bytesMax = shell.peerOutputMost
        self.values = WaitingValues(shell.memory, bytesGranted: self.bytesMax)
    }

    private var longBytes: Int { self.queue.longBytes + self.frameBytes }
    private var unsentBytes: Int { self.longBytes + self.queue.shortBytes }

    // MARK: - Messages

    /// Whether a short message must be passed to `send`, because it would otherwise overtake an earlier one.
    func delays(_ message: PeerMessage) -> Bool { self.queue.delays(message) }

    /// Queues a long message, or a short one that must be delayed. Returns false if the message was dropped.
    func send(_ message: PeerMessage) -> Bool {
        guard let link = self.link else { return false }
        if self.longBytes > 0, case .forwarded(let tag, .found(let record)) = message {
            return self.values.append(record, tag: tag, at: self.shell.now.instant)
                || link.sendDirectly(.forwarded(tag: tag, .failed(.overloaded)))
        }
        let isLong = message.recordBytes >= PeerMessage.longBytes
        let fitsReserve = !isLong && self.queue.shortBytes < self.bytesMax / 8
        guard self.unsentBytes < self.bytesMax || fitsReserve else { return false }
        if isLong, self.isRepeatedForward(message) { return true }
        self.queue.append(message)
        self.countMemory()
        if !self.isWaiting { self.advance() }
        return true
    }

    /// Remembers the tag of a forwarded request, and returns true if the request is a retry. A retry must not be sent:
    /// a new connection may reach a restarted peer, which would not recognize the write and would apply it twice.
    private func isRepeatedForward(_ message: PeerMessage) -> Bool {
        if case .traced(_, let inner) = message { return self.isRepeatedForward(inner) }
        guard case .forward(let tag, _, _) = message else { return false }
        if self.forwardTags.contains(tag) { return true }
        if self.forwardTags.count == Self.forwardTagsMax { self.forwardTags.removeFirst() }
        self.forwardTags.append(tag)
        return false
    }

    /// Starts the next dial, write or close, if one is needed.
    private func advance() {
        guard let link = self.link else { return }
        self.isWaiting = true
        if let connection = self.connection {
            // Delayed short messages are released only when the connection closes, so close it early if any are
            // waiting.
            let messagesMax = self.queue.shortBytes > 0 ? 1 : Self.messagesPerConnectionMax
            guard self.queue.takenCount < messagesMax, let message = self.queue.takeLong() else {
                return connection.finish()
            }
            return self.write(message, over: connection)
        }
        for message in self.queue.takeReleased() {
            if !link.sendDirectly(message) { self.shell.counters.peerMessagesDropped += 1 }
        }
        self.countMemory()
        if self.queue.count > 0, self.shell.now.instant >= self.dialAt {
            let connection = BulkConnection(link: link, to: self.node, shell: self.shell, sender: self)
            self.connection = connection
            connection.dial()
        } else if let message = self.queue.takeLong() {
            self.write(message, over: nil)
        } else {
            self.isWaiting = false
        }
    }

    /// Encodes and writes a long message. If `connection` is nil, it uses the link itself.
    private func write(_ message: PeerMessage, over connection: BulkConnection?) {
        self.frameBytes = message.recordBytes
        let encoded = self.shell.encodeAside { try FrameEncoder.parts(of: message) }
        encoded.assumeIsolated().whenComplete { result in
            guard let link = self.link else { return }
            guard case .success(let frame) = result else {
                self.shell.counters.framesUnsendable += 1
                return self.onWritten()
            }
            self.shell.counters.peerSent[PeerKind.of(message).rawValue] &+= 1
            guard let connection else { return link.write(frame) { self.onWritten() } }
            guard let channel = connection.channel else { return }
            self.shell.pieceWriter.write(frame, to: channel, onPiece: self.onPiece, then: self.onWritten)
        }
    }

    private func onPiece(_ bytes: Int) {
        self.shell.counters.sentBytes &+= UInt64(bytes)
        // The frame must count as unsent until `onWritten` runs, so never let `frameBytes` reach zero here.
        self.frameBytes = max(1, self.frameBytes - bytes)
        self.countMemory()
    }

    private func onWritten() {
        self.shell.readClock()
        self.frameBytes = 0
        if let value = self.values.next() { self.queue.append(value) }
        self.countMemory()
        self.advance()
    }

    private func countMemory() {
        let bytes = self.link == nil ? 0 : self.unsentBytes
        self.shell.memory.count(bytes - self.countedBytes)
        self.countedBytes = bytes
    }

    // MARK: - The connection

    /// Called when the peer has accepted the handshake.
    func onOpened() { self.advance() }

    /// Called when the peer has read everything and has closed its side.
    func onFinished() {
        self.connection = nil
        self.advance()
    }

    /// Called when the connection could not be opened, so nothing was sent over it.
    func onDialFailed(_ reason: String) {
        guard let link = self.link else { return }
        self.shell.notice(
            "cannot open a second connection to peer; large records will delay other messages to it",
            about: link.address, ["reason": "\(reason)"])
        self.dialAt = self.shell.now.instant.advanced(by: Self.redialDelay)
        self.onFinished()
    }

    /// Called when the connection has failed. It closes the link, which tells the node that messages may be lost.
    func onBroken() { self.link?.close() }

    /// Drops all messages, because the link has ended.
    func end() {
        self.link = nil
        self.connection.take()?.abandon()
        self.shell.counters.peerMessagesDropped += UInt64(self.queue.count)
        self.queue = BulkQueue()
        while self.values.next() != nil { self.shell.counters.peerMessagesDropped += 1 }
        self.countMemory()
    }
}
