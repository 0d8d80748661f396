/// Whether connections are encrypted.
package enum TLSMode: String, CaseIterable, Sendable {
    /// No connection is encrypted.
    case off
    /// TLS and plaintext are both accepted on the same port. Outbound connections use TLS if the remote end supports
    /// it.
    case prefer
    /// All connections are encrypted.
    case require
}
