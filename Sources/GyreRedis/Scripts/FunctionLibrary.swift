import NIOCore

/// A library of `FUNCTION LOAD`, with the functions that its text has registered.
struct FunctionLibrary: Sendable {
    struct Function: Sendable {
        /// The name of each bit of `flags`, as in Redis's functions.c.
        static let flagNames: [StaticString] = [
            "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
        ]
        fileprivate static let hasDescription: UInt8 = 0x80

        let name: ByteBuffer
        let flags: UInt8
        let description: ByteBuffer?

        var writes: Bool { self.flags & 1 == 0 }
        var allowsOOM: Bool { self.flags & 2 != 0 }
    }

    static let (nameBytesMax, functionsMax, bytesMax) = (255, 1_024, 8 << 20)
    private static let format: UInt8 = 1
    private static let badName =
        "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"

    let name: ByteBuffer
    /// The SHA-1 of `code`, in hexadecimal.
    let hash: String
    /// The whole text, with its `#!` line.
    let code: ByteBuffer
    private(set) var functions: [Function] = []
    /// `functions`, in the encoding in which the script process returned them.
    private var entries = ByteBuffer()

    /// Parses the `#!` line. The library has no functions until `register` is called.
    init(_ code: ByteBuffer, hash: (ByteBuffer) -> String) throws(ReplyError) {
        guard code.readableBytes <= Self.bytesMax else { throw Self.tooLarge }
        guard code.readableBytesView.starts(with: "#!".utf8) else { throw ReplyError("ERR Missing library metadata") }
        guard let words = ScriptSource.firstLine(of: code)?.words, let engine = words.first?.dropFirst(2) else {
            throw ReplyError("ERR Invalid library metadata")
        }
        if let other = words.dropFirst().first(where: { !$0.lowercased().hasPrefix("name=") }) {
            throw ReplyError("ERR Invalid metadata value given: \(other)")
        }
        guard words.count > 1 else { throw ReplyError("ERR Library name was not given") }
        guard words.count == 2 else {
            throw ReplyError("ERR Invalid metadata value, name argument was given multiple times")
        }
        var name = words[1].dropFirst("name=".count)
        if let quote = name.first, "'\"".contains(quote), name.last == quote { name = name.dropFirst().dropLast() }
        self.name = ByteBuffer(substring: name)
        try Self.check(self.name, "")
        guard engine.lowercased() == "lua" else { throw ReplyError("ERR Engine '\(engine)' not found") }
        (self.code, self.hash) = (code, hash(code))
    }

    private static var tooLarge: ReplyError {
        ReplyError("TOOLARGE a library is limited to \(Self.bytesMax >> 20) MiB and \(Self.functionsMax) functions")
    }

    private static func check(_ name: ByteBuffer, _ prefix: String) throws(ReplyError) {
        guard name.readableBytes <= Self.nameBytesMax else {
            throw ReplyError("TOOLARGE a library or function name is limited to \(Self.nameBytesMax) bytes")
        }
        let characters = name.readableBytesView.map { Character(UnicodeScalar($0)) }
        guard !characters.isEmpty, characters.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
        else { throw ReplyError(prefix + Self.badName) }
    }

    /// Adds the functions that a script process has found.
    mutating func register(_ entries: ByteBuffer) throws(ReplyError) {
        guard entries.readableBytes <= Self.bytesMax, self.read(entries) else { throw Self.tooLarge }
        let prefix = "ERR Error registering functions: "
        for function in self.functions { try Self.check(function.name, prefix) }
        guard Set(self.functions.map(\.name.lowercased)).count == self.functions.count else {
            throw ReplyError(prefix + "ERR Function already exists in the library")
        }
        guard !self.functions.isEmpty else { throw ReplyError("ERR No functions registered") }
    }

    private mutating func read(_ entries: ByteBuffer) -> Bool {
        var rest = entries
        while let flags: UInt8 = rest.readInteger() {
            guard self.functions.count < Self.functionsMax, let name = rest.readLengthPrefixedSlice(as: UInt32.self),
                let text = rest.readLengthPrefixedSlice(as: UInt32.self)
            else { return false }
            self.functions.append(
                Function(name: name, flags: flags, description: flags & Function.hasDescription == 0 ? nil : text))
        }
        self.entries = entries
        return true
    }

    /// The stored encoding (docs/internals/storage-format.md).
    var encoded: ByteBuffer {
        var bytes = ByteBuffer(integer: Self.format)
        for part in [ByteBuffer(string: self.hash), self.entries] {
            bytes.writeInteger(UInt32(part.readableBytes))
            bytes.writeImmutableBuffer(part)
        }
        bytes.writeImmutableBuffer(self.code)
        return bytes
    }

    init(name: ByteBuffer, encoded: ByteBuffer) throws(ReplyError) {
        var rest = encoded
        let damaged = ReplyError(
            "CORRUPT a stored library cannot be read; remove all libraries with FUNCTION FLUSH, then load them again")
        guard rest.readInteger() == Self.format, let hash = rest.readLengthPrefixedSlice(as: UInt32.self),
            hash.readableBytes == 40, let entries = rest.readLengthPrefixedSlice(as: UInt32.self)
        else { throw damaged }
        (self.name, self.hash, self.code) = (name, String(buffer: hash), rest)
        guard self.read(entries) else { throw damaged }
    }
}

extension ByteBuffer {
    /// A copy with the ASCII letters in lower case.
    var lowercased: ByteBuffer {
        ByteBuffer(bytes: self.readableBytesView.map { $0 &- UInt8(ascii: "A") < 26 ? $0 + 32 : $0 })
    }
}
