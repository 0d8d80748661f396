import CScripts
import Glibc
import GyreMessages
import GyreRedis
import NIOCore

/// One script process and the pipes to it; it is started when it is needed. Nothing that it says is trusted.
///
/// `@unchecked Sendable`: one thread has it at a time.
final class ScriptProcess: @unchecked Sendable {
    /// What the process has said.
    struct Message {
        let kind: gyre_script_kind
        let value: UInt32
        /// Its words, each behind its length.
        var words: ByteBuffer
    }

    /// Why the process is of no more use.
    enum Trouble: Error {
        /// It has ended, or says what makes no sense.
        case broken
        case cannotStart(String)
        case tooLong, tooLarge, killed
        case tooManyArguments
    }

    /// Whether script processes get a seccomp filter here.
    static let hasSeccomp = gyre_script_has_seccomp()
    /// Limits are looked at so often.
    static let lookInterval = TimeAmount.milliseconds(20)
    private static let headBytes = MemoryLayout<gyre_script_head>.size
    private static let startSpan = TimeAmount.seconds(8)

    /// Whose scripts it has run. It runs no other user's, whatever one of them may have made of it.
    private(set) var user: UserName?
    private var id: pid_t?
    private var (input, output): (Int32, Int32) = (-1, -1)
    private var clock: clockid_t = 0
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

    /// Sees to it that a process runs, and is this user's alone.
    func prepare(for user: UserName?) throws(Trouble) {
        // An idle process has nothing to say. The system may have ended it for its memory.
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
        let first = try? self.receive { () throws(Trouble) in if .now() > deadline { throw .tooLong } }
        guard first?.kind == gyre_script_ready, clock_getcpuclockid(id, &self.clock) == 0 else {
            throw .cannotStart("the process does not respond")
        }
        guard first?.value == 1 || !Self.hasSeccomp else {
            throw .cannotStart("the process could not install its seccomp filter")
        }
    }

    /// Kills the process, if there is one.
    func end() {
        guard let id = self.id else { return }
        // Where the node has inherited that SIGCHLD is ignored, the ID of a process that has ended may be another's by now.
        if waitpid(id, nil, WNOHANG) == 0 {
            kill(id, SIGKILL)
            while waitpid(id, nil, 0) < 0, errno == EINTR {}
        }
        close(self.input)
        close(self.output)
        (self.id, self.input, self.output) = (nil, -1, -1)
    }

    /// `fill` writes the `count` words. `look` is called while the process is waited for, and may give up.
    func send(
        _ kind: gyre_script_kind, value: Int = 0, count: Int, look: () throws(Trouble) -> Void,
        fill: (inout ByteBuffer) -> Void
    ) throws(Trouble) {
        var out = ByteBufferAllocator().buffer(capacity: 256)
        for field in [kind.rawValue, UInt32(value), UInt32(count), 0] { out.writeInteger(field, endianness: .host) }
        fill(&out)
        out.setInteger(UInt32(out.writerIndex - Self.headBytes), at: Self.headBytes - 4, endianness: .host)
        while out.readableBytes > 0 {
            let written = out.withUnsafeReadableBytes { write(self.input, $0.baseAddress, $0.count) }
            if written >= 0 {
                out.moveReaderIndex(forwardBy: written)
            } else {
                guard errno == EAGAIN || errno == EINTR else { throw .broken }
                try self.wait(for: POLLOUT, on: self.input, look)
            }
        }
    }

    /// The two sides take turns, so whatever comes belongs to one message.
    func receive(look: () throws(Trouble) -> Void) throws(Trouble) -> Message {
        var count = 0
        while count < Self.headBytes { count += try self.read(into: .init(rebasing: self.scratch[count...]), look) }
        let head = self.scratch.load(as: gyre_script_head.self)
        guard head.bytes <= gyre_script_bytes_max else { throw .broken }
        var words = ByteBufferAllocator().buffer(capacity: Int(head.bytes))
        words.writeBytes(UnsafeRawBufferPointer(rebasing: self.scratch[Self.headBytes..<count]))
        while words.readableBytes < head.bytes {
            words.writeBytes(
                UnsafeRawBufferPointer(rebasing: self.scratch[..<(try self.read(into: self.scratch, look))]))
        }
        guard words.readableBytes == head.bytes else { throw .broken }
        return Message(kind: gyre_script_kind(head.kind), value: head.value, words: words)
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
    /// Takes the next word; `number` writes one that is a double.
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
    /// Writes a word of a message to a script process.
    mutating func writeWord(_ fill: (inout ByteBuffer) -> Void) {
        let start = self.writerIndex
        self.writeInteger(0 as UInt32)
        fill(&self)
        self.setInteger(UInt32(self.writerIndex - start - 4), at: start, endianness: .host)
    }
}
