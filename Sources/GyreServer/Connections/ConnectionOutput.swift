import GyreMessages
import GyreRedis
import GyreSockets
import GyreWire
import Logging
import NIOCore

/// What one connection has to say in this turn of the loop; it leaves as one write at the turn's end.
///
/// A property of a class is checked whenever it is changed over a call, so all of this is one value whose methods are called once for
/// each answer. What leaves is taken out first: while a channel writes, it may ask for more.
struct ConnectionOutput {
    /// Written by the encoders, which append.
    var bytes = ByteBuffer()
    /// The short way out, where there is one.
    var outlet: (any Outlet)?
    /// Bytes that the channel was given so far.
    private(set) var handedBytes = 0
    private var countedBytes = 0
    private var isAnnounced = false
    private var hasPassed = false
    /// What the channel had at the last look, and how many writes will lead to another look when they have left.
    fileprivate var pendingBytes = 0
    fileprivate var looksToCome = 0
    /// Long frames, and the output that preceded each. `bytes` leaves after all of them.
    private var queue: [QueuedFrame] = []
    private var isWritingQueue = false
    /// The bytes of `queue` that the channel was not given yet.
    private(set) var queuedBytes = 0

    private struct QueuedFrame {
        let frame: EventLoopFuture<FrameParts>
        /// An estimate, because the frame may not be encoded yet.
        var unsentBytes: Int
    }

    /// Bytes that the socket did not take yet. Those in the channel count only while it is certain that their leaving is noticed.
    var unsentBytes: Int {
        self.bytes.readableBytes + self.queuedBytes + (self.looksToCome > 0 || self.hasPassed ? self.pendingBytes : 0)
    }

    /// From this many bytes on, the output of a turn goes to the channel in pieces: one buffer can hold 4 GiB, and what it holds is
    /// copied whenever it grows.
    private static let pieceBytes = 4 << 20

    /// What one connection may keep without being looked at.
    static let lookBytes = 64 << 10

    /// What one answer has added.
    struct Added {
        let bytes: Int
        /// Whether the shell must be told that there is something to write: once a turn.
        let isFirst: Bool
        /// Whether a piece should leave before the turn ends.
        let hasPiece: Bool
    }

    /// Appends the answer to a client that speaks Gyre's own protocol.
    mutating func append(_ response: ClientResponse, tag: UInt64) throws(WireError) -> Added {
        let before = self.bytes.readableBytes
        try FrameEncoder.encode(response, tag: tag, into: &self.bytes)
        return self.added(since: before)
    }

    /// Appends the answer to a Redis client.
    mutating func append(_ reply: Reply, _ version: ProtocolVersion) -> Added {
        let before = self.bytes.readableBytes
        ReplyEncoder.write(reply, version, into: &self.bytes)
        return self.added(since: before)
    }

    /// Appends the same bytes several times.
    mutating func append(_ bytes: ByteBuffer, times: Int) -> Added {
        let before = self.bytes.readableBytes
        for _ in 0..<times { self.bytes.writeImmutableBuffer(bytes) }
        return self.added(since: before)
    }

    private mutating func added(since before: Int) -> Added {
        let count = self.bytes.readableBytes
        return Added(
            bytes: count - before, isFirst: self.announce(), hasPiece: count >= Self.pieceBytes && !self.hasQueue)
    }

    /// Whether a long frame has to be written before anything else.
    var hasQueue: Bool { !self.queue.isEmpty }

    /// Appends a long frame of about `bytes`, which is being encoded.
    mutating func append(_ frame: EventLoopFuture<FrameParts>, bytes: Int) {
        let earlier = self.bytes
        self.bytes = ByteBuffer()
        if earlier.readableBytes > 0 {
            let parts = frame.eventLoop.makeSucceededFuture(FrameParts([earlier]))
            self.queue.append(QueuedFrame(frame: parts, unsentBytes: earlier.readableBytes))
        }
        self.queue.append(QueuedFrame(frame: frame, unsentBytes: bytes))
        self.queuedBytes += earlier.readableBytes + bytes
    }

    /// The first queued frame; nil if it is already being written.
    fileprivate mutating func beginQueuedFrame() -> EventLoopFuture<FrameParts>? {
        guard !self.isWritingQueue else { return nil }
        self.isWritingQueue = true
        return self.queue[0].frame
    }

    /// The channel was given a piece of the first queued frame.
    fileprivate mutating func noteQueuedPiece(_ bytes: Int) {
        let counted = min(bytes, self.queue[0].unsentBytes)
        self.queue[0].unsentBytes -= counted
        self.queuedBytes -= counted
        self.handedBytes &+= bytes
    }

    fileprivate mutating func endQueuedFrame() {
        let frame = self.queue.removeFirst()
        self.queuedBytes -= frame.unsentBytes
        self.isWritingQueue = false
    }

    /// Whether so much was handed over since the last look that the socket may hold a good part of it back.
    mutating func isLookDue() -> Bool {
        guard self.handedBytes &- self.countedBytes >= Self.lookBytes else { return false }
        self.countedBytes = self.handedBytes
        return true
    }

    /// Whether the shell must be told that there is something to write: true once a turn.
    mutating func announce() -> Bool {
        if self.isAnnounced { return false }
        self.isAnnounced = true
        return true
    }

    /// Takes a piece out, which the channel flushes with the rest of the turn.
    mutating func takePiece() -> ByteBuffer {
        self.hasPassed = true
        return self.take()
    }

    /// Takes out what is left at the end of the turn; nil when there is nothing to flush.
    mutating func takeRest() -> ByteBuffer? {
        self.isAnnounced = false
        guard self.bytes.readableBytes > 0 || self.hasPassed else { return nil }
        self.hasPassed = false
        return self.take()
    }

    /// Ends the turn of the usual short answers by the outlet, and says how many bytes it took. What is left is for `takeRest`.
    mutating func sendShort(keeping bytesMax: Int) -> Int {
        let count = self.bytes.readableBytes
        guard count > 0, count < Self.lookBytes, !self.hasPassed else { return 0 }
        if self.handedBytes &+ count &- self.countedBytes >= Self.lookBytes {
            // As good as a look.
            guard self.outlet?.isDrained == true else { return 0 }
            self.countedBytes = self.handedBytes
        }
        if self.bytes.leave(through: self.outlet) {
            if self.bytes.capacity <= bytesMax { self.bytes.clear() } else { self.bytes = ByteBuffer() }
        }
        self.handedBytes &+= count - self.bytes.readableBytes
        return count - self.bytes.readableBytes
    }

    private mutating func take() -> ByteBuffer {
        var taken = ByteBuffer()
        swap(&taken, &self.bytes)
        self.handedBytes &+= taken.readableBytes
        return taken
    }

    /// Uses the room of what was written again, up to `bytesMax`, unless something was said while the channel wrote.
    mutating func reuse(_ written: inout ByteBuffer, upTo bytesMax: Int) {
        guard self.bytes.readableBytes == 0, written.capacity <= bytesMax else { return }
        written.clear()
        swap(&self.bytes, &written)
    }
}

/// A connection that somebody opened to this node and that is answered on: how it writes, how it holds back what it cannot take in, and
/// how it notices that nobody takes the answers.
protocol AnsweringConnection: ChannelHandler {
    var shell: NodeShell { get }
    /// The connection as the shell knows it.
    var caller: Caller { get }
    var context: ChannelHandlerContext? { get }
    var output: ConnectionOutput { get set }
    /// Bytes of answers that the client makes the node keep, besides those that the channel has.
    var answerBytes: Int { get }
    /// Those of all answers that the shell knows of.
    var countedBytes: Int { get set }
    /// Room for output that a silent connection may keep.
    static var idleOutputBytesMax: Int { get }
    /// What the channel has said last.
    var isWritable: Bool { get }
    /// Whether nothing more is read.
    var isClosing: Bool { get set }
    /// Whether everything is answered, so that a connection that is closing may end.
    var isAnswered: Bool { get }
    var isReadingPaused: Bool { get set }
    var outputWatch: StallWatch? { get set }
    /// Whether one more request may be read: in number, in bytes, and in what its answer is likely to add.
    var hasRoom: Bool { get }
    /// Takes in bytes from the other side.
    func receive(_ bytes: ByteBuffer)
    /// Reads what was received.
    func readOn()
    /// Decides whether the socket is read. Called when a pause begins or ends, and whenever one could have ended.
    func regulateInput()
    /// A number that grows while the client is still sending a pipeline, and so cannot be expected to read.
    var inputProgress: Int { get }
}

extension AnsweringConnection {
    func regulateInput() { self.setAutoRead(!self.isReadingPaused) }

    var inputProgress: Int { 0 }

    func setAutoRead(_ isOn: Bool) {
        // This fails only if the channel is closed.
        try? self.context?.channel.syncOptions?.setOption(.autoRead, value: isOn)
    }

    /// Has the output of this turn written at its end.
    func announceOutput() {
        if self.output.announce() { self.shell.markDirty(self.caller) }
    }

    /// Does what an answer makes necessary.
    func note(_ added: ConnectionOutput.Added) {
        if added.isFirst { self.shell.markDirty(self.caller) }
        if added.hasPiece { self.passPiece() }
        if added.bytes >= ConnectionOutput.lookBytes { self.countMemory() }
    }

    /// Tells the shell what the client makes the node keep now, if that is worth a look.
    func countMemory() {
        guard let context = self.context else { return }
        self.output.pendingBytes = context.pendingBytes
        let bytes = self.answerBytes + self.output.pendingBytes
        let change = (bytes < ConnectionOutput.lookBytes ? 0 : bytes) - self.countedBytes
        self.shell.memory.count(change)
        self.countedBytes += change
    }

    /// Gives everything back, as the connection has ended.
    func forgetMemory() {
        self.shell.memory.give(self.countedBytes)
        self.countedBytes = 0
    }

    /// Hands long bytes to the channel as they are, behind what there is to say so far.
    func pass(_ bytes: ByteBuffer) {
        self.passPiece()
        self.output.bytes = bytes
        self.passPiece()
        self.announceOutput()
        self.countMemory()
    }

    /// Hands a long output to the channel before the turn ends.
    private func passPiece() {
        guard let context = self.context else { return }
        let piece = self.output.takePiece()
        self.shell.counters.sentBytes &+= UInt64(piece.readableBytes)
        context.write(NIOAny(piece), promise: nil)
    }

    /// Writes what this turn produced; then the turn's room may be used for more requests.
    func flush() {
        guard let context = self.context else { return }
        if self.output.hasQueue { return self.writeQueue(context) }
        let sent = self.countedBytes == 0 ? self.output.sendShort(keeping: Self.idleOutputBytesMax) : 0
        var rest = self.output.takeRest()
        self.shell.counters.sentBytes &+= UInt64(sent + (rest?.readableBytes ?? 0))
        if self.isClosing, self.isAnswered {
            // Closing at once would throw away what the socket did not take yet.
            context.writeAndFlush(NIOAny(rest ?? ByteBuffer())).assumeIsolated().whenComplete { _ in
                context.close(promise: nil)
            }
            return self.watchOutput(context)
        }
        // Without a second owner, or its room could not be used again.
        if var rest = rest.take() {
            if self.output.isLookDue() || self.countedBytes > 0 {
                self.output.looksToCome += 1
                context.writeAndFlush(NIOAny(rest)).assumeIsolated().whenComplete { result in
                    self.output.looksToCome -= 1
                    self.countMemory()
                    if case .success = result { self.resumeReading() }
                }
                self.countMemory()
            } else {
                context.writeAndFlush(NIOAny(rest), promise: nil)
            }
            self.output.reuse(&rest, upTo: Self.idleOutputBytesMax)
        }
        if self.waitsForReader { self.watchOutput(context) }
        self.resumeReading()
    }

    /// Writes the first queued frame as soon as it is encoded, and then whatever follows it.
    private func writeQueue(_ context: ChannelHandlerContext) {
        guard let encoded = self.output.beginQueuedFrame() else { return }
        let channel = context.channel
        encoded.assumeIsolated().whenComplete { result in
            guard case .success(let frame) = result else { return channel.close(promise: nil) }
            self.shell.pieceWriter.write(frame, to: channel) { bytes in
                self.shell.counters.sentBytes &+= UInt64(bytes)
                self.output.noteQueuedPiece(bytes)
                self.countMemory()
                self.watchOutput(context)
            } then: {
                self.output.endQueuedFrame()
                self.countMemory()
                self.flush()
            }
        }
    }

    /// Starts no further request until `resumeReading` finds room for one.
    func pauseReading() {
        guard !self.isReadingPaused else { return }
        self.isReadingPaused = true
        self.regulateInput()
        if let context = self.context, self.waitsForReader { self.watchOutput(context) }
    }

    /// Whether nothing goes on until the other side takes answers.
    var waitsForReader: Bool {
        self.isReadingPaused && self.output.looksToCome > 0 || !self.isWritable || self.output.hasQueue
    }

    /// Reads on, if there is room again.
    func resumeReading() {
        guard self.isReadingPaused, !self.isClosing else { return }
        guard self.hasRoom else { return self.regulateInput() }
        self.isReadingPaused = false
        self.shell.readClock()
        self.readOn()
        if !self.isReadingPaused { self.regulateInput() }
    }

    /// Closes the connection when the other side takes none of the answers that wait for it.
    private func watchOutput(_ context: ChannelHandlerContext) {
        let watch = self.outputWatch ?? StallWatch()
        self.outputWatch = watch
        guard !watch.isLooking else { return }
        watch.begin(on: context.eventLoop, span: self.shell.limits.clientStallTimeout) { [weak self] in
            guard let self, let context = self.context else { return nil }
            let pending = context.pendingBytes
            guard pending > 0, self.isClosing || self.waitsForReader else { return nil }
            return self.output.handedBytes - pending + self.inputProgress
        } onStall: { [weak self] in
            guard let self, let context = self.context else { return }
            self.shell.counters.slowReaders += 1
            self.shell.notice(
                "client is not reading its replies", ["bytes": "\(context.pendingBytes)", "remote": "\(self.remote)"])
            self.isClosing = true
            context.close(promise: nil)
        }
    }

    /// The other side's address, for the log.
    var remote: String { self.context?.remoteAddress?.text ?? "unknown" }
}
