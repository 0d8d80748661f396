import GyreBase
import GyreMessages
public import NIOCore

/// One `EVAL` or `FCALL` invocation.
public struct Script: Sendable {
    /// The meaning of the command's first argument.
    enum Kind { case body, hash, function }

    enum Text: Sendable {
        case body(ByteBuffer)
        case hash(String)
        case function(ByteBuffer)
    }

    /// The state of an invocation that is kept when its transaction restarts and the script runs again.
    ///
    /// `@unchecked Sendable`: it belongs to the script's thread while a `ScriptSequence` has the script, and otherwise to the
    /// node's thread.
    final class Fate: @unchecked Sendable {
        var isKilled = false
        /// Whether a run together with other scripts was interrupted. The script then runs alone.
        var wasInterrupted = false
        /// The keys that the last run accessed. The value is true if a write command accessed the key.
        var used: [ObjectName: Bool] = [:]
        /// Whether the client tracks keys. Only then is `keyUse` filled.
        var isTracked = false
        var keyUse = KeyUse()
        /// The commands that the last run called.
        var calls = ScriptCalls()
    }

    /// The error of a script that `SCRIPT KILL` has stopped.
    public static let killed = "ERR Script killed by user with SCRIPT KILL; it has changed nothing"

    let text: Text
    let fate = Fate()
    /// `KEYS`.
    public let keys: [ByteBuffer]
    /// `ARGV`.
    public let arguments: [ByteBuffer]
    /// The protocol version of the client.
    public let version: ProtocolVersion
    /// The bucket of the client's database.
    let bucket: ByteBuffer
    let isReadOnly: Bool
    /// See `Listing.blocks`.
    let listedBlocks: Set<Int>?
    let isClusterClient: Bool

    init(_ arguments: Arguments, _ kind: Kind, isReadOnly: Bool, _ state: ClientState, listing blocks: Set<Int>?)
        throws(ReplyError)
    {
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
        self.listedBlocks = blocks
        self.isClusterClient = state.isClusterClient
        (self.version, self.bucket, self.isReadOnly) = (state.version, state.bucket, isReadOnly)
    }

    /// The keys that are locked for the script. Libraries also pass prefixes in `KEYS`, including the empty string, so
    /// an invalid name is skipped here and refused only if a command uses it.
    var names: [ObjectName] { self.keys.compactMap { try? Database.name(self.bucket, $0) } }
}

/// The text of a script, with its `#!lua` line parsed.
public struct ScriptSource: Sendable {
    /// Flags that are ignored, because they describe what Gyre always does or concern only Redis Cluster.
    private static let idleFlags: [Substring] = ["allow-stale", "no-cluster", "allow-cross-slot-keys"]
    private static let lineBytesMax = 1_024

    /// The SHA-1 of the whole text, in hexadecimal.
    public let hash: String
    /// The code to compile. It keeps the line break of the `#!` line, so that errors have the right line numbers.
    public private(set) var code: ByteBuffer
    /// Whether the `#!` line allows writes, or nil if there is no such line.
    private(set) var writes: Bool?
    /// Whether the script has the flag `allow-oom`, which lets all its commands run on a full disk.
    private(set) var allowsOOM = false
    /// For a library, the name of the function to call, which is empty if the library is only being loaded. Nil for a
    /// script.
    public private(set) var function: ByteBuffer?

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
