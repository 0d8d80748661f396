import GyreMembership

/// Lets an address stand for the Unix socket in a node's data directory. A path contains a slash, and a host name never
/// does.
extension PeerAddress {
    /// Creates the address of the Unix socket at the path `text`. Returns nil if `text` is not a path.
    init?(socket text: String) {
        guard text.utf8.contains(UInt8(ascii: "/")) else { return nil }
        self.init(host: text, port: 0)
    }

    /// The path of the Unix socket; nil for a network address.
    var socketPath: String? { self.host.utf8.contains(UInt8(ascii: "/")) ? self.host : nil }
    /// The path or address, for use in messages.
    var place: String { self.socketPath ?? self.description }
}
