package import NIOCore

/// Where Lua scripts are stored, each under its hash.
package enum ScriptKeys {
    /// A bucket that no `SELECT` leads to.
    package static let bucket = ByteBuffer(string: "redis:scripts")
}
