import CLua
import Glibc
import GyreMessages
import GyreRedis
import NIOCore

/// One script process and its pipes. The process is started on demand, and its output is not trusted.
///
/// `@unchecked Sendable`: only one thread uses it at a time.
final class ScriptProcess: @unchecked Sendable {
    /// A message from the process.
    struct Message {
        let kind: gyre_script_kind
        let slot: Int
        let value: UInt32
        /// The message's fields, called words. Each is preceded by its length.
        var words: ByteBuffer
    }

    /// The fields of `gyre_script_head`.
    private typealias Head = (UInt32, UInt32, UInt32, UInt32, UInt32)

    /// Why the process can no longer be used.
    enum Trouble: Error {
        /// The process has exited or has sent an invalid message.
        case broken
        case cannotStart(String)
        case tooLong, tooLarge, killed
        case tooManyArguments
    }

    /// Whether script processes get a seccomp filter here.
    static let hasSeccomp = gyre_script_has_seccomp()
    /// The interval at which limits are checked.
    static let lookInterval = TimeAmount.milliseconds(20)

    private static let lengthBytes = MemoryLayout<UInt32>.size
    private static let startSpan = TimeAmount.seconds(8)

    /// The user whose scripts the process has run. It never runs another user's, because a script may have compromised
    /// it.
    private(set) var user: UserName?
    private var id: pid_t?
    private var (input, output): (Int32, Int32) = (-1, -1)
    private var clock: clockid_t = 0
    /// The batch that the next `exchange` sends.
    private var outgoing = ByteBuffer()
    private let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 << 10, alignment: 8)

    deinit {
        self.end()
        self.scratch.deallocate()
    }

    /// The processor time that the process has used.
    var processorTime: TimeAmount { Self.time(of: self.clock) }

    static func time(of clock: clockid_t) -> TimeAmount {
        var time = timespec()
        clock_gettime(clock, &time)
        return .seconds(Int64(time.tv_sec)) + .nanoseconds(Int64(time.tv_nsec))
    }

    /// Ensures that a process is running that only this user has used.
    func prepare(for user: UserName?) throws(Trouble) {
        // An idle process sends nothing, so any event means that it is unusable. The kernel may have killed it to free
        // memory.
        var pipe = pollfd(fd: self.output, events: Int16(POLLIN), revents: 0)
        if user != self.user || poll(&pipe, 1, 0) != 0 { self.end() }
        self.user = user
        guard self.id == nil else { return }
        let id = gyre_script_spawn(ClientState.redisVersion, &self.input, &self.output)
        guard id > 0 else {
            (self.input, self.output) = (-1, -1)
            throw .cannotStart(String(cString: strerror(-id)))
        }
        self.id = id
        let deadline = NIODeadline.now() + Self.startSpan
        let first = try? self.receive { () throws(Trouble) in if .now() > deadline { throw .tooLong } }.first
        guard first?.kind == gyre_script_ready, clock_getcpuclockid(id, &self.clock) == 0 else {
            throw .cannotStart("the process does not respond")
        }
        guard first?.value == 1 || !Self.hasSeccomp else {
            throw .cannotStart("the process could not install its seccomp filter")
        }
    }

    /// Kills the process, if there is one.
    func end() {
        self.outgoing = ByteBuffer()
        guard let id = self.id else { return }
        // Check first: if the node inherited an ignored SIGCHLD, the PID of an exited process may already have been
        // reused.
        if waitpid(id, nil, WNOHANG) == 0 {
            kill(id, SIGKILL)
            while waitpid(id, nil, 0) < 0, errno == EINTR {}
        }
        close(self.input)
        close(self.output)
        (self.id, self.input, self.output) = (nil, -1, -1)
    }

    /// The length of the batch that the next `exchange` sends.
    var outgoingBytes: Int { self.outgoing.readableBytes }

    /// Adds a message to the next batch. `fill` writes its `count` words.
    func append(_ kind: gyre_script_kind, slot: Int, value: Int = 0, count: Int, fill: (inout ByteBuffer) -> Void) {
        if self.outgoing.readableBytes == 0 {
            self.outgoing.reserveCapacity(2_048)
            self.outgoing.writeInteger(0 as UInt32)
        }
        self.outgoing.writeMultipleIntegers(
            kind.rawValue, UInt32(slot), UInt32(value), UInt32(count), endianness: .host)
        self.outgoing.writeWord(fill)
    }

    /// Sends the batch, and returns the messages of the batch that answers it. `look` is called while waiting for the
    /// process, and may throw to abort.
    func exchange(look: () throws(Trouble) -> Void) throws(Trouble) -> [Message] {
        var batch = ByteBuffer()
        swap(&batch, &self.outgoing)
        batch.setInteger(UInt32(batch.readableBytes - Self.lengthBytes), at: 0, endianness: .host)
        while batch.readableBytes > 0 {
            let written = batch.withUnsafeReadableBytes { write(self.input, $0.baseAddress, $0.count) }
            if written >= 0 {
                batch.moveReaderIndex(forwardBy: written)
            } else {
                guard errno == EAGAIN || errno == EINTR else { throw .broken }
                try self.wait(for: POLLOUT, on: self.input, look)
            }
        }
        return try self.receive(look: look)
    }

    /// Receives one batch. The node and the process take turns to send, so all available bytes belong to that batch.
    private func receive(look: () throws(Trouble) -> Void) throws(Trouble) -> [Message] {
        var count = 0
        while count < Self.lengthBytes { count += try self.read(into: .init(rebasing: self.scratch[count...]), look) }
        let length = self.scratch.load(as: UInt32.self)
        guard length <= gyre_script_bytes_max else { throw .broken }
        var batch = ByteBufferAllocator().buffer(capacity: Int(length))
        batch.writeBytes(UnsafeRawBufferPointer(rebasing: self.scratch[Self.lengthBytes..<count]))
        while batch.readableBytes < length {
            batch.writeBytes(
                UnsafeRawBufferPointer(rebasing: self.scratch[..<(try self.read(into: self.scratch, look))]))
        }
        guard batch.readableBytes == length else { throw .broken }
        var messages: [Message] = []
        while batch.readableBytes > 0 {
            guard messages.count < gyre_script_slot_count,
                let (kind, slot, value, _, bytes) = batch.readMultipleIntegers(endianness: .host, as: Head.self),
                let words = batch.readSlice(length: Int(bytes))
            else { throw .broken }
            messages.append(Message(kind: gyre_script_kind(kind), slot: Int(slot), value: value, words: words))
        }
        return messages
    }

    private func read(into place: UnsafeMutableRawBufferPointer, _ look: () throws(Trouble) -> Void) throws(Trouble)
        -> Int
    {
        try self.wait(for: POLLIN, on: self.output, look)
        let count = Glibc.read(self.output, place.baseAddress, place.count)
        guard count > 0 else { throw .broken }
        return count
    }

    private func wait(for event: Int32, on file: Int32, _ look: () throws(Trouble) -> Void) throws(Trouble) {
        var pipe = pollfd(fd: file, events: Int16(event), revents: 0)
        repeat { try look() } while poll(&pipe, 1, Int32(Self.lookInterval.nanoseconds / 1_000_000)) <= 0
    }
}

extension ScriptProcess.Message {
    /// Removes and returns the next word, or nil at the end. If the word is a `Double`, `number` converts it to text.
    mutating func next(number: (Double) -> ByteBuffer) throws(ScriptProcess.Trouble) -> ByteBuffer? {
        guard self.words.readableBytes > 0 else { return nil }
        guard let length = self.words.readInteger(endianness: .host, as: UInt32.self) else { throw .broken }
        let word =
            length == gyre_script_number
            ? self.words.readInteger(endianness: .host, as: UInt64.self).map { number(Double(bitPattern: $0)) }
            : self.words.readSlice(length: Int(length))
        guard let word else { throw .broken }
        return word
    }
}

extension ByteBuffer {
    /// Writes what `fill` writes, preceded by its length, as in a word of a message to a script process.
    mutating func writeWord(_ fill: (inout ByteBuffer) -> Void) {
        let start = self.writerIndex
        self.writeInteger(0 as UInt32)
        fill(&self)
        self.setInteger(UInt32(self.writerIndex - start - 4), at: start, endianness: .host)
    }
}
