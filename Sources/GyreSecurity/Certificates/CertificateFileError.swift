/// Reports that a certificate, key or CA file is unusable. Its one-line message gives the path, the cause and a remedy.
package struct CertificateFileError: Error, Hashable, CustomStringConvertible {
    package enum Kind: String, Hashable, Sendable {
        /// The file is missing or unreadable.
        case unreadable
        /// Other users can access the private key.
        case exposed
        /// The file contains no certificate or key of a supported type.
        case malformed
        /// The key does not match the certificate.
        case mismatch
        /// The certificate or its CA has expired.
        case expired
        /// The certificate is not valid yet.
        case notYetValid
        /// The certificate was not signed by a trusted CA.
        case untrusted
        /// The certificate was issued for another use.
        case unsuitable
    }

    package let kind: Kind
    package let path: String
    package let cause: String
    /// The suggested remedy.
    package let cure: String

    init(_ kind: Kind, _ path: String, _ cause: String, cure: String) {
        self.kind = kind
        self.path = path
        self.cause = cause
        self.cure = cure
    }

    package var description: String { "\(self.path): \(self.cause); \(self.cure)" }
}
