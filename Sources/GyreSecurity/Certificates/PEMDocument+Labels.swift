import SwiftASN1

extension PEMDocument {
    /// Whether the block is a private key of any kind.
    var isKey: Bool { self.discriminator.hasSuffix("PRIVATE KEY") }

    /// The certificate in DER, or nil if the block is not a certificate.
    var certificate: [UInt8]? {
        let bytes = self.derBytes
        if self.discriminator == "TRUSTED CERTIFICATE", bytes.count > 4, bytes.starts(with: [0x30, 0x82]) {
            // Drop the trust settings that OpenSSL appends to the certificate.
            return Array(bytes.prefix(4 + (Int(bytes[2]) << 8 | Int(bytes[3]))))
        }
        return ["CERTIFICATE", "X509 CERTIFICATE"].contains(self.discriminator) ? bytes : nil
    }
}
