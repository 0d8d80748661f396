import NIOCore
import NIOSSL

/// A TLS error with a human-readable explanation.
package struct TLSFailure: CustomStringConvertible {
    /// Whether the remote end may not be using TLS at all.
    package let mayBePlain: Bool
    /// The cause, and in some cases a remedy.
    package let description: String

    /// Whether the remote end responded at all. A proxy without a backend just closes the connection.
    package var hasAnswered: Bool { self.description != Self.ended }

    /// Returns nil for an error that is unrelated to TLS.
    package init?(_ error: any Error) {
        switch error {
        case NIOSSLError.handshakeFailed(let cause):
            // The library's message contains the reason in capitals, such as `WRONG_VERSION_NUMBER`, after a function
            // name.
            let text = "\(cause)"
            let known = Self.causes.first { text.contains($0.word) }
            self.mayBePlain = known?.mayBePlain ?? text.contains("EOF during handshake")
            self.description = known?.text ?? (self.mayBePlain ? Self.ended : "the TLS handshake failed: \(text)")
        case let error as BoringSSLError:
            // In TLS 1.3, a client learns that its certificate was rejected only after it has finished the handshake.
            guard let known = Self.causes.first(where: { "\(error)".contains($0.word) }) else { return nil }
            self.mayBePlain = known.mayBePlain
            self.description = known.text
        case is NIOSSLExtraError:
            self.mayBePlain = false
            self.description =
                "the certificate does not match the host name; reissue it with 'gyre certs node NAME --host HOST'"
        case NIOSSLError.unableToValidateCertificate, NIOSSLError.noCertificateToValidate:
            self.mayBePlain = false
            self.description = "the certificate could not be verified"
        default: return nil
        }
    }

    private static let ended = "the connection was closed during the TLS handshake"

    private static let causes: [(word: String, mayBePlain: Bool, text: String)] = [
        ("WRONG_VERSION_NUMBER", true, "the peer does not use TLS"),
        ("UNKNOWN_PROTOCOL", true, "the peer does not use TLS"),
        ("HTTP_REQUEST", true, "the peer does not use TLS"),
        (
            "CERTIFICATE_VERIFY_FAILED", false,
            "the peer's certificate is not signed by a trusted CA, has expired, or is not valid yet"
        ),
        ("CERTIFICATE_REQUIRED", false, "the peer requires a client certificate"),
        ("UNKNOWN_CA", false, "the peer does not trust the CA that signed our certificate"),
        ("CERTIFICATE_EXPIRED", false, "the peer reports that our certificate has expired"),
        ("BAD_CERTIFICATE", false, "the peer rejected our certificate"),
    ]
}
