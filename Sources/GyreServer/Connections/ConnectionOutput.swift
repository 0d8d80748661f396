import GyreMessages
import GyreRedis
import GyreSockets
import GyreWire
import Logging
import NIOCore

/// The output of one connection in this turn of the event loop. It is sent as one write at the end of the turn.
///
/// Mutating a class property across a call costs an exclusivity check, so all of this state is one value, with one
/// method call per response. Bytes are moved out before they are written, because the channel may call back for more
/// output during a write.
struct ConnectionOutput {
    /// The buffer to which the encoders append.
    var bytes = ByteBuffer()
    /// Writes short output directly to the socket, if the connection allows that.
    var outlet: (any Outlet)?
    /// The total bytes that have been passed to the channel.
    private(set) var handedBytes = 0
    private var countedBytes = 0
    private var isAnnounced = false
    private var hasPassed = false
    /// `pendingBytes` is the channel's unsent bytes at the last call of `countMemory`. `looksToCome` is the number of
    /// pending writes that will call `countMemory` again when they complete.
    fileprivate var pendingBytes = 0
    fileprivate var looksToCome = 0
    /// The long frames that wait to be written, in order with the output that preceded them. `bytes` is sent last.
    private var queue: [QueuedFrame] = []
    private var isWritingQueue = false
    /// The bytes of `queue` that have not been passed to the channel yet.
    private(set) var queuedBytes = 0

    private struct QueuedFrame {
        let frame: EventLoopFuture<FrameParts>
        /// The bytes of this frame that are still queued. It is an estimate, because the frame may not be encoded yet.
        var unsentBytes: Int
    }

    /// The bytes that the socket has not accepted yet. `pendingBytes` is included only if `countMemory` is certain to
    /// run again, because the value could otherwise stay out of date.
    var unsentBytes: Int {
        self.bytes.readableBytes + self.queuedBytes + (self.looksToCome > 0 || self.hasPassed ? self.pendingBytes : 0)
    }

    /// At this size, output is passed to the channel before the turn ends. A buffer holds at most 4 GiB, and its
    /// contents are copied whenever it grows.
    private static let pieceBytes = 4 << 20

    /// The bytes of output that one connection may buffer before `countMemory` charges them to the memory budget.
    static let lookBytes = 64 << 10

    /// The effect of appending one response.
    struct Added {
        let bytes: Int
        /// Whether this is the first output of the turn, so that the shell must schedule a flush.
        let isFirst: Bool
        /// Whether the output is large enough to be passed to the channel before the turn ends.
        let hasPiece: Bool
    }

    /// Appends a response in Gyre's own protocol.
    mutating func append(_ response: ClientResponse, tag: UInt64, forPreviousRelease: Bool) throws(WireError) -> Added {
        let before = self.bytes.readableBytes
        if forPreviousRelease {
            try FrameEncoder.encode(.response(tag: tag, response), forPreviousRelease: true, into: &self.bytes)
        } else {
            try FrameEncoder.encode(response, tag: tag, into: &self.bytes)
        }
        return self.added(since: before)
    }

    /// Appends a reply in the Redis protocol.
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

    /// Appends a long frame that is still being encoded. `bytes` is its estimated size.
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

    /// Records that a piece of the first queued frame was passed to the channel.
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

    /// Returns true, and restarts the count, each time another `lookBytes` of output have been passed to the channel.
    mutating func isLookDue() -> Bool {
        guard self.handedBytes &- self.countedBytes >= Self.lookBytes else { return false }
        self.countedBytes = self.handedBytes
        return true
    }

    /// Returns true once per turn, when the shell must schedule a flush.
    mutating func announce() -> Bool {
        if self.isAnnounced { return false }
        self.isAnnounced = true
        return true
    }

    /// Removes the buffered output before the turn ends. The channel flushes it together with the rest of the turn.
    mutating func takePiece() -> ByteBuffer {
        self.hasPassed = true
        return self.take()
    }

    /// Removes the remaining output at the end of the turn. Returns nil if there is nothing to flush.
    mutating func takeRest() -> ByteBuffer? {
        self.isAnnounced = false
        guard self.bytes.readableBytes > 0 || self.hasPassed else { return nil }
        self.hasPassed = false
        return self.take()
    }

    /// Sends output of less than `lookBytes` directly through `outlet` at the end of the turn, which is the common
    /// case. Returns the number of bytes sent. Any remainder is left for `takeRest`.
    mutating func sendShort(keeping bytesMax: Int) -> Int {
        let count = self.bytes.readableBytes
        guard count > 0, count < Self.lookBytes, !self.hasPassed else { return 0 }
        if self.handedBytes &+ count &- self.countedBytes >= Self.lookBytes {
            // `countMemory` is due. It can be skipped only if the outlet has no unsent bytes to charge.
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

    /// Reuses the written buffer if its capacity is at most `bytesMax`, and no output was added during the write.
    mutating func reuse(_ written: inout ByteBuffer, upTo bytesMax: Int) {
        guard self.bytes.readableBytes == 0, written.capacity <= bytesMax else { return }
        written.clear()
        swap(&self.bytes, &written)
    }
}

/// An inbound connection on which this node sends responses. The extension implements writing, backpressure, and the
/// detection of clients that stop reading.
protocol AnsweringConnection: ChannelHandler {
    var shell: NodeShell { get }
    /// This connection's entry in the shell's `ConnectionTable`.
    var caller: Caller { get }
    var context: ChannelHandlerContext? { get }
    var output: ConnectionOutput { get set }
    /// The bytes of responses that are buffered for the client, excluding those in the channel.
    var answerBytes: Int { get }
    /// The bytes of responses that are currently charged to the memory budget.
    var countedBytes: Int { get set }
    /// The maximum capacity of the output buffer that an idle connection retains.
    static var idleOutputBytesMax: Int { get }
    /// The channel's most recently reported writability.
    var isWritable: Bool { get }
    /// Whether the connection is closing, and so reads no more input.
    var isClosing: Bool { get set }
    /// Whether all requests have been answered, so that a closing connection may end.
    var isAnswered: Bool { get }
    var isReadingPaused: Bool { get set }
    var outputWatch: StallWatch? { get set }
    /// Whether the limits on request count, request bytes and expected response bytes allow another request.
    var hasRoom: Bool { get }
    /// Accepts bytes from the remote end.
    func receive(_ bytes: ByteBuffer)
    /// Parses and starts the requests that have been received.
    func readOn()
    /// Decides whether the socket is read. Called when a pause begins or ends, and whenever one could have ended.
    func regulateInput()
    /// A counter that grows while the client sends a pipeline. A client that is still sending has not stalled.
    var inputProgress: Int { get }
}

extension AnsweringConnection {
    func regulateInput() { self.setAutoRead(!self.isReadingPaused) }

    var inputProgress: Int { 0 }

    func setAutoRead(_ isOn: Bool) {
        // This fails only if the channel is closed.
        try? self.context?.channel.syncOptions?.setOption(.autoRead, value: isOn)
    }

    /// Schedules a flush at the end of this turn.
    func announceOutput() {
        if self.output.announce() { self.shell.markDirty(self.caller) }
    }

    /// Schedules a flush, passes on large output and updates the memory budget, as required by an appended response.
    func note(_ added: ConnectionOutput.Added) {
        if added.isFirst { self.shell.markDirty(self.caller) }
        if added.hasPiece { self.passPiece() }
        if added.bytes >= ConnectionOutput.lookBytes { self.countMemory() }
    }

    /// Charges the client's buffered responses to the memory budget. Less than `lookBytes` counts as zero.
    func countMemory() {
        guard let context = self.context else { return }
        self.output.pendingBytes = context.pendingBytes
        let bytes = self.answerBytes + self.output.pendingBytes
        let change = (bytes < ConnectionOutput.lookBytes ? 0 : bytes) - self.countedBytes
        self.shell.memory.count(change)
        self.countedBytes += change
    }

    /// Releases the closed connection's charge on the memory budget.
    func forgetMemory() {
        self.shell.memory.give(self.countedBytes)
        self.countedBytes = 0
    }

    /// Passes a large buffer to the channel without copying it, after the output that is already buffered.
    func pass(_ bytes: ByteBuffer) {
        self.passPiece()
        self.output.bytes = bytes
        self.passPiece()
        self.announceOutput()
        self.countMemory()
    }

    /// Passes the buffered output to the channel before the turn ends.
    private func passPiece() {
        guard let context = self.context else { return }
        let piece = self.output.takePiece()
        self.shell.counters.sentBytes &+= UInt64(piece.readableBytes)
        context.write(NIOAny(piece), promise: nil)
    }

    /// Writes the output of this turn, and resumes reading requests if the connection is below its limits again.
    func flush() {
        guard let context = self.context else { return }
        if self.output.hasQueue { return self.writeQueue(context) }
        let sent = self.countedBytes == 0 ? self.output.sendShort(keeping: Self.idleOutputBytesMax) : 0
        var rest = self.output.takeRest()
        self.shell.counters.sentBytes &+= UInt64(sent + (rest?.readableBytes ?? 0))
        if self.isClosing, self.isAnswered {
            // Closing at once would discard the bytes that the socket has not accepted yet.
            context.writeAndFlush(NIOAny(rest ?? ByteBuffer())).assumeIsolated().whenComplete { _ in
                context.close(promise: nil)
            }
            return self.watchOutput(context)
        }
        // `take` keeps the buffer uniquely referenced, so that it can be reused.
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

    /// Whether progress depends on the remote end reading its responses.
    var waitsForReader: Bool {
        self.isReadingPaused && self.output.looksToCome > 0 || !self.isWritable || self.output.hasQueue
    }

    /// Resumes reading requests if the connection is below its limits again.
    func resumeReading() {
        guard self.isReadingPaused, !self.isClosing else { return }
        guard self.hasRoom else { return self.regulateInput() }
        self.isReadingPaused = false
        self.shell.readClock()
        self.readOn()
        if !self.isReadingPaused { self.regulateInput() }
    }

    /// Closes the connection if the remote end stops reading its pending responses.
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

    /// The remote address, for the log.
    var remote: String { self.context?.remoteAddress?.text ?? "unknown" }
}
