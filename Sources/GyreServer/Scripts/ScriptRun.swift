import CLua
import Glibc
import GyreCausality
import GyreMessages
import GyreRedis
import GyreSecurity
import NIOCore

/// The node's side of the scripts that run together in a script process. It answers their calls and enforces the limits.
///
/// The process runs each script until its next call, and sends all these calls in one batch. It cannot say which script
/// has exceeded a limit, so scripts that run together are then all interrupted, and run again one by one.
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
    /// The limits on the CPU time and the elapsed time of scripts that run together. They are low, because these scripts
    /// wait for each other while their keys are locked.
    private static let sharedProcessorSpan = TimeAmount.milliseconds(40)
    private static let sharedWholeSpan = TimeAmount.milliseconds(500)
    /// The limit on the total size of the replies that scripts that run together receive in one batch.
    private static let sharedBytesMax = 4 << 20

    private let process: ScriptProcess
    private let kill: ScriptProcesses.Kill?
    /// The source of each slot's script, or nil once that script has ended.
    private var sources: [ScriptSource?] = []
    private let beganAt = NIODeadline.now()
    private var lookedAt = NIODeadline.now()
    /// The process's CPU time at the first check of the limits. It is not read earlier, so that short scripts avoid the
    /// system call.
    private var usedBefore: TimeAmount?
    private var calls = 0

    private var isShared: Bool { self.sources.count > 1 }

    /// Runs the current script of each task, and reports its end to that task. All tasks must have the same user.
    static func run(_ tasks: [ScriptTask], by process: ScriptProcess, kill: ScriptProcesses.Kill) {
        var run = ScriptRun(process: process, kill: kill)
        run.sources = tasks.map(\.session.source)
        do throws(Trouble) {
            try process.prepare(for: tasks[0].user)
            for (slot, task) in tasks.enumerated() {
                let script = task.session.script
                let kind = script.version == .two ? gyre_script_run_resp2 : gyre_script_run_resp3
                run.begin(kind, in: slot, task.session.source, script.keys, script.arguments)
            }
            try run.converse { slot, kind, arguments in
                kind == gyre_script_check ? tasks[slot].session.check(arguments) : tasks[slot].call(arguments)
            } onResult: { slot, message throws(Trouble) in
                let reply = try Self.reply(message, tasks[slot].session.script.version)
                tasks[slot].finishScript(with: .success(.raw(reply)))
            }
        } catch {
            process.end()
            for (task, source) in zip(tasks, run.sources) where source != nil {
                if run.isShared {
                    task.interrupt()
                } else {
                    task.finishScript(with: .failure(ReplyError(Self.text(of: error))))
                }
            }
        }
    }

    /// Compiles a script or library. Returns the compilation error or the library's functions, and nil for a valid
    /// script.
    static func compile(_ source: ScriptSource, for user: UserName?, by process: ScriptProcess) -> Reply? {
        var run = ScriptRun(process: process, kill: nil, sources: [source])
        var reply = ByteBuffer()
        do throws(Trouble) {
            try process.prepare(for: user)
            run.begin(gyre_script_compile, in: 0, source, [], [])
            try run.converse { _, _, _ in
                nil
            } onResult: { _, message throws(Trouble) in
                reply = try Self.reply(message, .two)
            }
        } catch {
            process.end()
            if case .tooLong = error, source.function != nil {
                return .error("ERR Error registering functions: ERR FUNCTION LOAD timeout")
            }
            return .error(Self.text(of: error))
        }
        return reply.readableBytes == 0 ? nil : .raw(reply)
    }

    private func begin(
        _ kind: gyre_script_kind, in slot: Int, _ source: ScriptSource, _ keys: [ByteBuffer], _ arguments: [ByteBuffer]
    ) {
        self.process.append(kind, slot: slot, value: keys.count, count: 1 + keys.count + arguments.count) { out in
            out.writeWord {
                $0.writeString(source.hash)
                if let function = source.function { $0.writeString(":" + String(buffer: function)) }
            }
            for key in keys { out.writeWord { $0.writeImmutableBuffer(key) } }
            for argument in arguments { out.writeWord { $0.writeImmutableBuffer(argument) } }
        }
    }

    /// Exchanges batches with the process until all scripts have ended.
    private mutating func converse(
        call: (_ slot: Int, gyre_script_kind, Arguments) -> Reply?,
        onResult: (_ slot: Int, ScriptProcess.Message) throws(Trouble) -> Void
    ) throws(Trouble) {
        let process = self.process
        var runningCount = self.sources.count
        var hasGrown = false
        while runningCount > 0 {
            let messages = try process.exchange { () throws(Trouble) in try self.look() }
            if messages.first?.kind == gyre_script_exhausted { throw .tooLarge }
            guard messages.count == runningCount else { throw .broken }
            for message in messages {
                guard message.slot < self.sources.count, let source = self.sources[message.slot] else { throw .broken }
                guard message.kind == gyre_script_result else {
                    try self.answer(message, source, call)
                    continue
                }
                try onResult(message.slot, message)
                self.sources[message.slot] = nil
                runningCount -= 1
                if message.value != 0 { hasGrown = true }
            }
        }
        // An answer is left over if the process has sent a call and a result for one slot.
        if hasGrown || process.outgoingBytes > 0 { process.end() }
    }

    private mutating func answer(
        _ message: consuming ScriptProcess.Message, _ source: ScriptSource,
        _ call: (Int, gyre_script_kind, Arguments) -> Reply?
    ) throws(Trouble) {
        var words: [ByteBuffer] = []
        while let word = try message.next(number: { ByteBuffer(string: $0.text) }) {
            guard words.count < Self.argumentsMax else { throw .tooManyArguments }
            words.append(word)
        }
        self.calls += 1
        let process = self.process
        let slot = message.slot
        func answer(_ fill: (inout ByteBuffer) -> Void) {
            process.append(gyre_script_answer, slot: slot, count: 1) { $0.writeWord(fill) }
        }
        switch message.kind {
        case gyre_script_text: answer { $0.writeImmutableBuffer(source.code) }
        case gyre_script_sha1: answer { $0.writeString(ScriptHash.of(words.first ?? ByteBuffer())) }
        case gyre_script_call where !words.isEmpty, gyre_script_check where !words.isEmpty:
            guard let reply = call(slot, message.kind, Arguments(words)) else {
                return process.append(gyre_script_abandon, slot: slot, count: 0) { _ in }
            }
            answer { ReplyEncoder.write(reply, message.value == 3 ? .three : .two, into: &$0) }
        default: throw .broken
        }
        if self.isShared, process.outgoingBytes > Self.sharedBytesMax { throw .tooLarge }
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

    /// Throws if the script was killed, or if a time limit is exceeded.
    private mutating func look() throws(Trouble) {
        let now = NIODeadline.now()
        guard now - self.lookedAt >= ScriptProcess.lookInterval else { return }
        self.lookedAt = now
        if self.kill?.isSet == true { throw .killed }
        let used = self.process.processorTime + ScriptProcess.time(of: CLOCK_THREAD_CPUTIME_ID)
        let before = self.usedBefore ?? used
        self.usedBefore = before
        let allowed =
            self.isShared
            ? Self.sharedProcessorSpan : Self.processorSpan + Self.callSpan * min(self.calls, Self.freeCalls)
        let elapsedMax = self.isShared ? Self.sharedWholeSpan : Self.wholeSpan
        guard used - before <= allowed, now - self.beganAt <= elapsedMax else { throw .tooLong }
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
