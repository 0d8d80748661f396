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
    /// Names for its writes: those of its keys first, then for keys that it does not name beforehand.
    let ids: [RequestID]

    /// Keys that a script may use without having named them.
    static let othersMax = 64
}

/// A script that runs: its commands go over keys that were read before, and what they leave is written once it has ended. So a script that takes
/// too long has changed nothing, and nobody sees half of one.
///
/// `@unchecked Sendable`: handed to one thread, and back when that is done with it.
final class ScriptHost: @unchecked Sendable {
    /// How long a script may take: its keys are held meanwhile.
    private static let millisecondsMax: Int64 = 1_000
    private static let memoryMax = 64 << 20

    private let script: RespScript
    private let now: WallTime
    /// Reads a key that was not named beforehand; waits for it.
    private let look: @Sendable (ObjectName) -> RespCell?
    private var others = 0
    /// The keys as the script leaves them.
    private(set) var cells: RespCells
    /// Messages that go out when all is written.
    private(set) var published: [RespNews] = []

    init(
        _ script: RespScript, _ cells: RespCells, at now: WallTime, look: @escaping @Sendable (ObjectName) -> RespCell?
    ) {
        self.script = script
        self.cells = cells
        self.now = now
        self.look = look
    }

    /// Runs `body` to its end. Nil when it took too long or too much.
    func run(_ body: ByteBuffer) -> RespAnswer? {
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
        guard wasStopped == 0 else { return nil }
        return .raw(ByteBuffer(bytes: UnsafeRawBufferPointer(start: result.bytes, count: result.count)))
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
            RespEncoder.write(
                Unmanaged<ScriptHost>.fromOpaque(host).takeUnretainedValue().answer(texts), .two, into: &out)
        }
        out.withUnsafeReadableBytes { bytes in
            gyre_script_answer(answer, bytes.baseAddress?.assumingMemoryBound(to: CChar.self), bytes.count)
        }
    }

    // MARK: - Commands

    private func answer(_ texts: [ByteBuffer]) -> RespAnswer {
        let words = RespParser(words: texts)
        guard let command = RespCommand(words) else { return .error("ERR Unknown Redis command called from script") }
        guard command.accepts(words.count) else {
            return .error("ERR Wrong number of args calling Redis command from script")
        }
        if self.script.isReadOnly, command.permissions?.contains(.write) ?? false {
            return .error("ERR Write commands are not allowed from read-only scripts.")
        }
        do throws(RespRefusal) {
            if let action = try RespAction(command, words, at: self.now) { return try self.act(action) }
            if let group = try RespGroup(command, words) { return try self.act(group) }
            return try self.answerSeveral(command, texts)
        } catch { return error.answer }
    }

    private func act(_ action: RespAction) throws(RespRefusal) -> RespAnswer {
        let name = try RespSession.name(self.script.bucket, action.key)
        try self.hold(name)
        return self.cells.change(name, action.run) ?? .null
    }

    private static let notAllowed = RespRefusal("ERR This Redis command is not allowed from script")

    private func act(_ group: RespGroup) throws(RespRefusal) -> RespAnswer {
        guard group.patience == nil else { throw Self.notAllowed }
        var names: [ObjectName] = []
        for key in group.keys {
            names.append(try RespSession.name(self.script.bucket, key))
            try self.hold(names[names.count - 1])
        }
        return group.run { key, body in self.cells.change(names[key], body) }
    }

    /// Sees to it that a key is there, though the script has not named it.
    private func hold(_ name: ObjectName) throws(RespRefusal) {
        guard !self.cells.holds(name) else { return }
        let place = self.script.ids.count - RespScript.othersMax + self.others
        guard place < self.script.ids.count else {
            throw RespRefusal("ERR a script uses at most \(RespScript.othersMax) keys that are not in KEYS")
        }
        guard let cell = self.look(name) else { throw RespRefusal("ERR a key that is not in KEYS cannot be read") }
        self.others += 1
        self.cells.take(cell, name, self.script.ids[place])
    }

    /// Commands of several keys are one command for each.
    private func answerSeveral(_ command: RespCommand, _ texts: [ByteBuffer]) throws(RespRefusal) -> RespAnswer {
        func each(_ name: String, _ words: [[ByteBuffer]]) -> [RespAnswer] {
            words.map { self.answer([ByteBuffer(string: name)] + $0) }
        }
        switch command {
        case .mget: return .array(each("get", texts.dropFirst().map { [$0] }))
        case .mset:
            guard texts.count % 2 == 1 else { throw .arity("mset") }
            let answers = each("set", stride(from: 1, to: texts.count, by: 2).map { [texts[$0], texts[$0 + 1]] })
            return RespJob.firstError(of: answers) ?? .simple("OK")
        case .msetnx:
            guard texts.count % 2 == 1 else { throw .arity("msetnx") }
            let taken = RespJob.sum(each("exists", stride(from: 1, to: texts.count, by: 2).map { [texts[$0]] }))
            guard taken == .integer(0) else { return RespJob.firstError(of: [taken]) ?? .integer(0) }
            return RespJob.firstError(of: [try self.answerSeveral(.mset, texts)]) ?? .integer(1)
        case .rename, .renamenx, .copy:
            let (names, run) = try RespSession.carrying(RespParser(words: texts), command, in: self.script.bucket)
            // Its user's permissions were checked for one database.
            guard names.allSatisfy({ $0.bucket == self.script.bucket }) else { throw Self.notAllowed }
            for name in names { try self.hold(name) }
            return run(&self.cells)
        case .del, .unlink, .exists, .touch:
            return RespJob.sum(each(command.rawValue, texts.dropFirst().map { [$0] }))
        case .ping: return texts.count == 1 ? .simple("PONG") : .bulk(texts[1])
        case .echo: return .bulk(texts[1])
        case .time:
            let milliseconds = self.now.milliseconds
            return .array([.text("\(milliseconds / 1_000)"), .text("\(milliseconds % 1_000 * 1_000)")])
        case .publish:
            self.published.append(.published(texts[2], channel: texts[1]))
            // Nobody has it before the script has ended.
            return .integer(0)
        default: throw Self.notAllowed
        }
    }
}
