import CScripts
import Glibc
import GyreBase
import GyreCausality
import GyreMessages
import GyreSecurity
import GyreWire
import NIOCore

/// What one `EVAL` is about.
struct RespScript: Sendable {
    enum Text: Sendable {
        case body(ByteBuffer)
        case hash(String)
    }

    let text: Text
    let keys: [ByteBuffer]
    let arguments: [ByteBuffer]
    /// Where its keys are.
    let bucket: ByteBuffer
    let isReadOnly: Bool
    let version: RespVersion

    /// The keys that are locked for it. Libraries pass prefixes in `KEYS`, the empty one too: what names nothing is refused when a command uses it.
    var names: [ObjectName] { self.keys.compactMap { try? RespSession.name(self.bucket, $0) } }
}

/// A script that runs: its commands go over keys that were read before, and what they leave is written once it has ended. So a script that is
/// stopped has changed nothing.
///
/// `@unchecked Sendable`: handed to one thread, and back when that is done with it.
final class ScriptHost: @unchecked Sendable {
    /// What a script leaves that has come to its end.
    struct End: Sendable {
        let answer: RespAnswer
        /// Messages that go out when all is written.
        let published: [(message: ByteBuffer, channel: ByteBuffer)]
    }

    typealias Look = @Sendable ([ObjectName]) -> Result<[RespCell], RespRefusal>

    /// How much processor time a script may take: its keys are locked meanwhile.
    private static let millisecondsMax: Int64 = 1_000
    private static let memoryMax = 64 << 20
    /// The most keys that it uses without having named them. BullMQ deletes six for each job of a queue.
    private static let othersMax = 65_536
    private static let unknown = "ERR Unknown Redis command called from script"
    private static let notAllowed = "ERR This Redis command is not allowed from script"

    private let script: RespScript
    private let now: WallTime
    /// Reads keys that were not named beforehand; waits for them.
    private let look: Look
    private var others = 0
    var cells = RespCells()
    private var published: [(message: ByteBuffer, channel: ByteBuffer)] = []
    private var publishedBytes = 0
    /// The error of a limit that Redis does not have, or of the store. No script expects it, so none goes on after it.
    private var stop: String?

    init(_ script: RespScript, at now: WallTime, look: @escaping Look) {
        self.script = script
        self.now = now
        self.look = look
    }

    /// Runs `body` to its end, or says why it was stopped.
    func run(_ body: ByteBuffer) -> Result<End, RespRefusal> {
        let texts = [body] + self.script.keys + self.script.arguments
        var all = ByteBuffer()
        for text in texts { all.writeImmutableBuffer(text) }
        // Never without an address.
        all.writeInteger(0 as UInt8)
        var wasStopped: Int32 = 0
        let result = all.withUnsafeReadableBytes { bytes -> gyre_script_text in
            var place = bytes.baseAddress?.assumingMemoryBound(to: CChar.self)
            let places = texts.map { text in
                defer { place = place?.advanced(by: text.readableBytes) }
                return gyre_script_text(bytes: place, count: text.readableBytes)
            }
            return places.withUnsafeBufferPointer { places in
                gyre_script_run(
                    places[0], places.baseAddress?.advanced(by: 1), Int32(self.script.keys.count),
                    places.baseAddress?.advanced(by: 1 + self.script.keys.count), Int32(self.script.arguments.count),
                    Int32(self.script.version.rawValue), { ScriptHost.answer($0, $1, $2, $3, $4) },
                    Unmanaged.passUnretained(self).toOpaque(), Self.memoryMax, Self.millisecondsMax, &wasStopped)
            }
        }
        defer { free(UnsafeMutableRawPointer(mutating: result.bytes)) }
        let answer = ByteBuffer(bytes: UnsafeRawBufferPointer(start: result.bytes, count: result.count))
        // Redis may well have that command. A script can probe for one with `pcall`, and then it goes on.
        let isError = answer.readableBytesView.first == UInt8(ascii: "-")
        let lacking = [Self.unknown, Self.notAllowed].first {
            isError && answer.readableBytesView.dropFirst().starts(with: $0.utf8)
        }
        if let reason = self.stop ?? lacking.flatMap({ self.cells.stages.isEmpty ? nil : $0 }) {
            return .failure(RespRefusal("\(reason); the script was stopped and has changed nothing"))
        }
        guard wasStopped == 0 else {
            return .failure(
                RespRefusal("ERR the script took too long or too much memory and was stopped; it has changed nothing"))
        }
        return .success(End(answer: .raw(answer), published: self.published))
    }

    /// What is wrong with the text of a script; nil for nothing.
    static func objection(to body: ByteBuffer) -> String? {
        let result = body.withUnsafeReadableBytes { bytes in
            gyre_script_check(
                gyre_script_text(bytes: bytes.baseAddress?.assumingMemoryBound(to: CChar.self), count: bytes.count))
        }
        defer { free(UnsafeMutableRawPointer(mutating: result.bytes)) }
        guard let text = result.bytes else { return nil }
        return String(decoding: UnsafeRawBufferPointer(start: text, count: result.count), as: UTF8.self)
    }

    private static func answer(
        _ host: UnsafeMutableRawPointer?, _ count: Int32, _ words: UnsafePointer<UnsafePointer<CChar>?>?,
        _ lengths: UnsafePointer<Int>?, _ answer: UnsafeMutableRawPointer?
    ) {
        guard let host, let words, let lengths else { return }
        let texts = (0..<Int(abs(count))).map { index in
            ByteBuffer(bytes: UnsafeRawBufferPointer(start: words[index], count: lengths[index]))
        }
        var out = ByteBuffer()
        if count < 0 {
            out.writeString(ScriptHash.of(texts[0]))
        } else {
            guard let reply = Unmanaged<ScriptHost>.fromOpaque(host).takeUnretainedValue().answer(texts) else { return }
            RespEncoder.write(reply, .two, into: &out)
        }
        out.withUnsafeReadableBytes { bytes in
            gyre_script_answer(answer, bytes.baseAddress?.assumingMemoryBound(to: CChar.self), bytes.count)
        }
    }

    // MARK: - Commands

    /// Nil where the script has to stop.
    private func answer(_ texts: [ByteBuffer]) -> RespAnswer? {
        guard self.stop == nil else { return nil }
        let answer: RespAnswer
        var isLimit = false
        do throws(RespRefusal) { answer = try self.run(RespParser(words: texts)) } catch {
            (answer, isLimit) = (error.answer, error.isLimit)
        }
        guard case .error(let text) = answer, isLimit || answer.isFailure else { return answer }
        self.stop = text
        return nil
    }

    private func run(_ words: RespParser) throws(RespRefusal) -> RespAnswer {
        guard let command = RespCommand(words) else { return .error(Self.unknown) }
        guard command.accepts(words.count) else {
            return .error("ERR Wrong number of args calling Redis command from script")
        }
        if self.script.isReadOnly, command.permissions?.contains(.write) ?? false {
            return .error("ERR Write commands are not allowed from read-only scripts.")
        }
        if command == .publish { return try self.publish(words.argument(2), on: words.argument(1)) }
        // Its user's permissions were checked for one database.
        guard let found = try KeyCommand.of(command, words, in: self.script.bucket, at: self.now), !found.mayBlock,
            found.names.allSatisfy({ $0.bucket == self.script.bucket })
        else { return .error(Self.notAllowed) }
        try self.read(found.names)
        return found.run(&self.cells)
    }

    private func publish(_ message: ByteBuffer, on channel: ByteBuffer) throws(RespRefusal) -> RespAnswer {
        self.publishedBytes += message.readableBytes + channel.readableBytes + MemoryBudget.wordBytes
        guard self.publishedBytes <= Self.memoryMax else {
            throw RespRefusal(limit: "ERR a script publishes at most \(Self.memoryMax >> 20) MiB")
        }
        self.published.append((message, channel))
        // Nobody has it before the script has ended.
        return .integer(0)
    }

    /// Sees to it that keys are there, though the script has not named them.
    private func read(_ names: [ObjectName]) throws(RespRefusal) {
        guard !names.allSatisfy(self.cells.contains) else { return }
        let missing = Array(Set(names.filter { !self.cells.contains($0) }))
        self.others += missing.count
        guard self.others <= Self.othersMax else {
            throw RespRefusal(limit: "ERR a script uses at most \(Self.othersMax) keys that are not in KEYS")
        }
        for (name, cell) in zip(missing, try self.look(missing).get()) { self.cells.take(cell, name) }
    }
}
