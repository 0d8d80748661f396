import CScripts
import Glibc
import GyreCausality
import GyreMessages
import GyreRedis
import GyreSecurity
import NIOCore

/// The node's side of one job in a script process. It answers the script's calls and enforces its limits.
struct ScriptRun {
    private typealias Trouble = ScriptProcess.Trouble

    /// The CPU time limit of a script, including its commands. It is short because the script's keys are locked
    /// meanwhile.
    private static let processorSpan = TimeAmount.seconds(1)
    /// Each of a script's first `freeCalls` commands adds `callSpan` to its CPU time limit, to compensate for the cost
    /// of the pipes.
    private static let (callSpan, freeCalls) = (TimeAmount.microseconds(15), 200_000)
    /// The limit on a script's elapsed time, including waits for the store and for a CPU.
    private static let wholeSpan = TimeAmount.seconds(60)
    /// The maximum number of arguments in one call, which is Lua's `LUAI_MAXCSTACK`.
    private static let argumentsMax = 8_000

    private let process: ScriptProcess
    private let source: ScriptSource
    private let kill: ScriptProcesses.Kill?
    private let beganAt = NIODeadline.now()
    private var lookedAt = NIODeadline.now()
    /// The process's CPU time at the first check of the limits. It is not read earlier, so that short scripts avoid the
    /// system call.
    private var usedBefore: TimeAmount?
    private var calls = 0

    /// Runs a script to completion, or returns the reason why it was stopped.
    static func run(
        _ session: ScriptSession, in world: some ScriptWorld, by process: ScriptProcess, kill: ScriptProcesses.Kill
    ) -> Result<Reply, ReplyError> {
        let script = session.script
        var run = ScriptRun(process: process, source: session.source, kill: kill)
        return run.converse(
            script.version == .two ? gyre_script_run_resp2 : gyre_script_run_resp3, script.keys, script.arguments,
            version: script.version, for: session.user
        ) { $0 == gyre_script_check ? session.check($1) : session.call($1, in: world) }.map(Reply.raw)
    }

    /// Compiles a script or library. Returns the compilation error or the library's functions, and nil for a valid
    /// script.
    static func compile(_ source: ScriptSource, for user: UserName?, by process: ScriptProcess) -> Reply? {
        var run = ScriptRun(process: process, source: source, kill: nil)
        switch run.converse(gyre_script_compile, [], [], version: .two, for: user, call: { _, _ in nil }) {
        case .success(let reply): return reply.readableBytes == 0 ? nil : .raw(reply)
        case .failure(let error): return .error(error.text)
        }
    }

    private mutating func converse(
        _ kind: gyre_script_kind, _ keys: [ByteBuffer], _ arguments: [ByteBuffer], version: ProtocolVersion,
        for user: UserName?, call: (gyre_script_kind, Arguments) -> Reply?
    ) -> Result<ByteBuffer, ReplyError> {
        let (process, source) = (self.process, self.source)
        do throws(Trouble) {
            try process.prepare(for: user)
            try self.send(kind, value: keys.count, count: 1 + keys.count + arguments.count) { out in
                out.writeWord {
                    $0.writeString(source.hash)
                    if let function = source.function { $0.writeString(":" + String(buffer: function)) }
                }
                for word in [keys, arguments].joined() { out.writeWord { $0.writeImmutableBuffer(word) } }
            }
            while true {
                let message = try process.receive { () throws(Trouble) in try self.look() }
                guard message.kind == gyre_script_result else {
                    try self.answer(message, call)
                    continue
                }
                if message.value != 0 { process.end() }
                return .success(try Self.reply(message, version))
            }
        } catch {
            process.end()
            if case .tooLong = error, kind == gyre_script_compile, source.function != nil {
                return .failure(ReplyError("ERR Error registering functions: ERR FUNCTION LOAD timeout"))
            }
            return .failure(ReplyError(Self.text(of: error)))
        }
    }

    private mutating func send(_ kind: gyre_script_kind, value: Int = 0, count: Int, fill: (inout ByteBuffer) -> Void)
        throws(Trouble)
    {
        let process = self.process
        try process.send(kind, value: value, count: count, look: { () throws(Trouble) in try self.look() }, fill: fill)
    }

    private mutating func answer(
        _ message: consuming ScriptProcess.Message, _ call: (gyre_script_kind, Arguments) -> Reply?
    )
        throws(Trouble)
    {
        var words: [ByteBuffer] = []
        while let word = try message.next(number: { ByteBuffer(string: $0.text) }) {
            guard words.count < Self.argumentsMax else { throw .tooManyArguments }
            words.append(word)
        }
        self.calls += 1
        let fill: (inout ByteBuffer) -> Void
        switch message.kind {
        case gyre_script_text: fill = { [code = self.source.code] in $0.writeImmutableBuffer(code) }
        case gyre_script_sha1: fill = { $0.writeString(ScriptHash.of(words.first ?? ByteBuffer())) }
        case gyre_script_call where !words.isEmpty, gyre_script_check where !words.isEmpty:
            guard let reply = call(message.kind, Arguments(words)) else {
                return try self.send(gyre_script_abandon, count: 0) { _ in }
            }
            let version: ProtocolVersion = message.value == 3 ? .three : .two
            fill = { ReplyEncoder.write(reply, version, into: &$0) }
        case gyre_script_exhausted: throw .tooLarge
        default: throw .broken
        }
        try self.send(gyre_script_answer, count: 1) { $0.writeWord(fill) }
    }

    private static func reply(_ message: consuming ScriptProcess.Message, _ version: ProtocolVersion) throws(Trouble)
        -> ByteBuffer
    {
        func number(_ value: Double) -> ByteBuffer {
            var bytes = ByteBuffer()
            ReplyEncoder.write(.double(value), version, into: &bytes)
            return bytes
        }
        var reply = try message.next(number: number) ?? ByteBuffer()
        while let word = try message.next(number: number) {
            guard reply.readableBytes <= gyre_script_bytes_max else { throw .tooLarge }
            reply.writeImmutableBuffer(word)
        }
        return reply
    }

    /// Throws if the script was killed or has exceeded a time limit.
    private mutating func look() throws(Trouble) {
        let now = NIODeadline.now()
        guard now - self.lookedAt >= ScriptProcess.lookInterval else { return }
        self.lookedAt = now
        if self.kill?.isSet == true { throw .killed }
        let used = self.process.processorTime + ScriptProcess.time(of: CLOCK_THREAD_CPUTIME_ID)
        let before = self.usedBefore ?? used
        self.usedBefore = before
        let allowed = Self.processorSpan + Self.callSpan * min(self.calls, Self.freeCalls)
        guard used - before <= allowed, now - self.beganAt <= Self.wholeSpan else { throw .tooLong }
    }

    private static func text(of trouble: Trouble) -> String {
        switch trouble {
        case .tooLong, .tooLarge:
            "ERR the script exceeded its time or memory limit and was stopped; nothing was changed"
        case .tooManyArguments:
            "ERR a script can pass at most \(Self.argumentsMax) arguments in one call; nothing was changed"
        case .killed: Script.killed
        case .broken: "ERR the script process crashed; nothing was changed"
        case .cannotStart(let reason): "UNAVAILABLE cannot start a script process: \(reason)"
        }
    }
}
