import CScripts
import Glibc
import GyreData
import GyreRedis
import GyreSecurity
import NIOCore

/// The Lua interpreter for one script, whose commands go to a `ScriptSession`.
///
/// `@unchecked Sendable`: handed to one thread, and back when that is done with it.
final class LuaRunner: @unchecked Sendable {
    /// How much processor time a script may take: its keys are locked meanwhile.
    private static let millisecondsMax: Int64 = 1_000

    var session: ScriptSession

    init(_ session: ScriptSession) { self.session = session }

    /// Runs `body` to its end, or says why it was stopped.
    func run(_ body: ByteBuffer) -> Result<Reply, ReplyError> {
        let script = self.session.script
        let texts = [body] + script.keys + script.arguments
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
                    places[0], places.baseAddress?.advanced(by: 1), Int32(script.keys.count),
                    places.baseAddress?.advanced(by: 1 + script.keys.count), Int32(script.arguments.count),
                    Int32(script.version.rawValue), { LuaRunner.answer($0, $1, $2, $3, $4) },
                    Unmanaged.passUnretained(self).toOpaque(), ScriptSession.bytesMax, Self.millisecondsMax, &wasStopped
                )
            }
        }
        defer { free(UnsafeMutableRawPointer(mutating: result.bytes)) }
        let answer = ByteBuffer(bytes: UnsafeRawBufferPointer(start: result.bytes, count: result.count))
        return self.session.result(answer, wasStopped: wasStopped != 0)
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
            guard let reply = Unmanaged<LuaRunner>.fromOpaque(host).takeUnretainedValue().session.call(Arguments(texts))
            else { return }
            ReplyEncoder.write(reply, .two, into: &out)
        }
        out.withUnsafeReadableBytes { bytes in
            gyre_script_answer(answer, bytes.baseAddress?.assumingMemoryBound(to: CChar.self), bytes.count)
        }
    }
}
