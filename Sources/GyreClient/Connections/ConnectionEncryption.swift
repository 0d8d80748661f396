package import NIOCore

/// Adds encryption to a connection, so that the code that opens connections does not depend on a TLS library.
package struct ConnectionEncryption: Sendable {
    /// Creates the channel handlers that precede the protocol handler on a connection to the given host.
    package let handlers: @Sendable (String) throws -> [any ChannelHandler]
    /// Describes an encryption error. Returns nil for other errors.
    let reason: @Sendable (any Error) -> String?

    package init(
        handlers: @escaping @Sendable (String) throws -> [any ChannelHandler],
        reason: @escaping @Sendable (any Error) -> String?
    ) {
        self.handlers = handlers
        self.reason = reason
    }
}
