package import GyreBase
import X509

/// Which of a certificate and its CAs must be renewed first, and when. Pure value.
package struct CertificateRenewal: Hashable, Sendable {
    /// The longest notice, in milliseconds: 14 days.
    private static let noticeMost: UInt64 = 14 * 86_400_000

    /// From when on somebody should look at it.
    package let due: WallTime
    /// When it ends, if it is a CA; nil for the certificate itself.
    package let authorityEnd: WallTime?

    init(_ leaf: Certificate, signers: [Certificate]) {
        let first = signers.reduce(leaf) { Self.due($1) < Self.due($0) ? $1 : $0 }
        self.due = Self.due(first)
        self.authorityEnd = first == leaf ? nil : first.expires
    }

    /// When a quarter of its lifetime is left: what renews by itself when a third is left has failed by then.
    private static func due(_ certificate: Certificate) -> WallTime {
        let end = certificate.expires.milliseconds
        let lifetime = end - min(end, certificate.begins.milliseconds)
        return WallTime(milliseconds: end - min(lifetime / 4, Self.noticeMost))
    }
}
