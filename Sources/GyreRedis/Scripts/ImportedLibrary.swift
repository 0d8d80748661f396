public import GyreExecutor
public import NIOCore

/// A function library that `gyre import` stores directly in the `FunctionCatalog`, without a Redis connection.
public struct ImportedLibrary: Sendable {
    private let library: FunctionLibrary

    public var name: ByteBuffer { self.library.name }
    /// The whole text, with its `#!` line.
    public var code: ByteBuffer { self.library.code }

    /// Checks a library as `FUNCTION LOAD` does. `compile` runs it in a script process, which finds its functions.
    public init(
        _ code: ByteBuffer, hash: (ByteBuffer) -> String, compile: (ScriptSource) -> Reply?
    ) throws(ReplyError) {
        var library = try FunctionLibrary(code, hash: hash)
        switch compile(ScriptSource(library)) {
        case .raw(var reply)?:
            guard reply.readInteger() == UInt8(ascii: "+") else {
                throw ReplyError(String(decoding: reply.readableBytesView.prefix { $0 != 0x0D }, as: UTF8.self))
            }
            try library.register(reply)
        case .error(let text)?: throw ReplyError(text)
        default: throw ReplyError("ERR the script process sent an unexpected response")
        }
        self.library = library
    }

    /// The text of the library with the same name in the catalog `key`, or nil if there is none.
    public func storedCode(in key: inout KeyState) throws -> ByteBuffer? {
        try FunctionCatalog(&key).library(self.name)?.code
    }

    /// Adds or replaces this library in the catalog `key`. Throws if another library has one of its functions.
    public func add(to key: inout KeyState) throws { try FunctionCatalog.add([self.library], to: &key) }
}
