package import GyreRedis

/// A Redis server cannot be read now, but a later attempt may succeed.
package struct SourceUnavailable: InputOutputError {
    package enum Cause {
        case connectionLost
        case loading
        case temporary
    }

    /// The error codes after which a retry may succeed. They include redirections, because a Redis Cluster node
    /// redirects keys of its own slots only during a failover or a slot migration. Its status then shows which of these
    /// it is.
    private static let temporaryCodes: Set<Substring> = [
        "BUSY", "MASTERDOWN", "NOMASTERLINK", "CLUSTERDOWN", "TRYAGAIN", "MOVED", "ASK",
    ]

    package let cause: Cause
    package let description: String

    package init(_ cause: Cause, _ description: String) {
        self.cause = cause
        self.description = description
    }

    /// Throws if the reply is a temporary error.
    package static func check(_ reply: Reply, from address: SourceAddress) throws(SourceUnavailable) {
        guard case .error(let text) = reply, let code = reply.code else { return }
        if code == "LOADING" { throw SourceUnavailable(.loading, "\(address) \(SourceStatus.Obstacle.loading)") }
        // Redis has no separate error code for its connection limit, so match the message text.
        guard Self.temporaryCodes.contains(code) || text.hasPrefix("ERR max number of clients") else { return }
        throw SourceUnavailable(.temporary, "\(address) replied: \(text.prefix(200))")
    }
}
