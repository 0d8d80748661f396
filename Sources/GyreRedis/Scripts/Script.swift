import GyreBase
import GyreMessages
package import NIOCore

/// What one `EVAL` or `FCALL` is about. Pure value.
package struct Script: Sendable {
    /// What the first argument of a command is.
    enum Kind { case body, hash, function }

    enum Text: Sendable {
        case body(ByteBuffer)
        case hash(String)
        case function(ByteBuffer)
    }

    /// Outlasts a run, since a transaction that is abandoned may begin again.
    ///
    /// `@unchecked Sendable`: only the node's thread changes it, and never while a `ScriptSequence` has the script.
    final class Fate: @unchecked Sendable {
        var isKilled = false
        /// The keys that the commands of its last run were about, and whether one of them writes.
        var used: [ObjectName: Bool] = [:]
        /// Whether its client tracks keys. Only then is `keyUse` filled.
        var isTracked = false
        var keyUse = KeyUse()
        /// The commands of its last run.
        var calls = ScriptCalls()
    }

    /// The error of a script that `SCRIPT KILL` has stopped.
    package static let killed = "ERR Script killed by user with SCRIPT KILL; it has changed nothing"

    let text: Text
    let fate = Fate()
    /// `KEYS`.
    package let keys: [ByteBuffer]
    /// `ARGV`.
    package let arguments: [ByteBuffer]
    /// What its client speaks.
    package let version: ProtocolVersion
    /// Where its keys are.
    let bucket: ByteBuffer
    let isReadOnly: Bool

    init(_ arguments: Arguments, _ kind: Kind, isReadOnly: Bool, _ state: ClientState) throws(ReplyError) {
        guard let count = try? arguments.integer(2) else {
            throw kind == .function ? ReplyError("ERR Bad number of keys provided") : .notInteger
        }
        guard count >= 0 else { throw ReplyError("ERR Number of keys can't be negative") }
        guard count <= arguments.count - 3 else {
            throw ReplyError("ERR Number of keys can't be greater than number of args")
        }
        guard count <= TransactionLimits.keysMax else {
            throw ReplyError("ERR a script accepts at most \(TransactionLimits.keysMax) keys in KEYS")
        }
        switch kind {
        case .body: self.text = .body(arguments[1])
        case .hash: self.text = .hash(arguments.shown(1, 64).lowercased())
        case .function: self.text = .function(arguments[1])
        }
        self.keys = (3..<3 + Int(count)).map { arguments[$0] }
        self.arguments = arguments.from(3 + Int(count))
        (self.version, self.bucket, self.isReadOnly) = (state.version, state.bucket, isReadOnly)
    }

    /// The keys that are locked for it. Libraries pass prefixes in `KEYS`, the empty one too: what names nothing is refused when a command uses it.
    var names: [ObjectName] { self.keys.compactMap { try? Database.name(self.bucket, $0) } }
}

/// The text of a script, with its `#!lua` line read. Pure value.
package struct ScriptSource: Sendable {
    /// Flags that ask for what Gyre does anyway, or speak of Redis Cluster.
    private static let idleFlags: [Substring] = ["allow-stale", "no-cluster", "allow-cross-slot-keys"]
    private static let lineBytesMax = 1_024

    /// The SHA-1 of the whole text, in hexadecimal.
    package let hash: String
    /// What is compiled. It keeps the end of the `#!` line, so that errors have the right line numbers.
    package private(set) var code: ByteBuffer
    /// Whether its `#!` line lets it write; nil without such a line.
    private(set) var writes: Bool?
    /// Whether it has the flag `allow-oom`, with which all its commands run on a full disk.
    private(set) var allowsOOM = false
    /// Of a library, the function that is called; empty while it is only loaded. Nil for a script.
    package private(set) var function: ByteBuffer?

    static func firstLine(of body: ByteBuffer) -> (words: [Substring], end: Int)? {
        let bytes = body.readableBytesView.prefix(Self.lineBytesMax)
        return bytes.firstIndex(of: UInt8(ascii: "\n")).map {
            (String(decoding: bytes[..<$0], as: UTF8.self).split(whereSeparator: \.isWhitespace), $0)
        }
    }

    init(_ library: FunctionLibrary, _ function: FunctionLibrary.Function? = nil) {
        (self.hash, self.code) = (library.hash, library.code)
        (self.writes, self.function) = (function?.writes, function?.name ?? ByteBuffer())
        self.allowsOOM = function?.allowsOOM ?? false
        if let end = self.code.readableBytesView.firstIndex(of: UInt8(ascii: "\n")) {
            self.code.moveReaderIndex(to: end)
        }
    }

    init(_ body: ByteBuffer, hash: String) throws(ReplyError) {
        (self.hash, self.code) = (hash, body)
        guard body.readableBytesView.starts(with: "#!".utf8) else { return }
        guard let (words, end) = Self.firstLine(of: body) else { throw ReplyError("ERR Invalid script shebang") }
        self.code.moveReaderIndex(to: end)
        guard words.first == "#!lua" else {
            throw ReplyError("ERR Unexpected engine in script shebang: \(words.first ?? "")")
        }
        self.writes = true
        for word in words.dropFirst() {
            guard word.hasPrefix("flags=") else { throw ReplyError("ERR Unknown lua shebang option: \(word)") }
            for flag in word.dropFirst("flags=".count).split(separator: ",") where !Self.idleFlags.contains(flag) {
                switch flag {
                case "no-writes": self.writes = false
                case "allow-oom": self.allowsOOM = true
                default: throw ReplyError("ERR Unexpected flag in script shebang: \(flag)")
                }
            }
        }
    }
}
