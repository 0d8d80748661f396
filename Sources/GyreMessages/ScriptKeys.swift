package import NIOCore

/// Where Lua scripts are stored, each under its hash.
package enum ScriptKeys {
    /// The bucket for scripts. Clients cannot reach it with `SELECT`.
    package static let bucket = ByteBuffer(string: "redis:scripts")
}
