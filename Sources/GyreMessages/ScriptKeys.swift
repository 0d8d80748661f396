public import NIOCore

/// Where Lua scripts are stored, each under its hash.
public enum ScriptKeys {
    /// The bucket for scripts. Clients cannot reach it with `SELECT`.
    public static let bucket = ByteBuffer(string: "redis:scripts")
}
