package import GyreBase
import X509

/// The next renewal that is due, either of a certificate or of one of its CAs.
package struct CertificateRenewal: Hashable, Sendable {
    /// A renewal becomes due at most this long before expiry: 14 days, in milliseconds.
    private static let noticeMost: UInt64 = 14 * 86_400_000

    /// The time from which the renewal needs an operator's attention.
    package let due: WallTime
    /// The CA's expiry, if a CA must be renewed first. Nil if the certificate itself must be.
    package let authorityEnd: WallTime?

    init(_ leaf: Certificate, signers: [Certificate]) {
        let first = signers.reduce(leaf) { Self.due($1) < Self.due($0) ? $1 : $0 }
        self.due = Self.due(first)
        self.authorityEnd = first == leaf ? nil : first.expires
    }

    /// Renewal is due when a quarter of the lifetime remains, but at most 14 days before expiry. Automatic renewal
    /// starts when a third remains, so a certificate that becomes due shows that it has failed.
    private static func due(_ certificate: Certificate) -> WallTime {
        let end = certificate.expires.milliseconds
        let lifetime = end - min(end, certificate.begins.milliseconds)
        return WallTime(milliseconds: end - min(lifetime / 4, Self.noticeMost))
    }
}
