import Glibc
import SwiftASN1
import X509

/// A host in a certificate: a DNS name or an IP address.
struct HostName: Hashable {
    /// The names included in every node certificate, for clients on the same machine.
    static let localMachine = ["localhost", "127.0.0.1", "::1"]
    /// The maximum number of hosts in a certificate.
    static let countMax = 100

    /// The form stored in a certificate.
    let name: GeneralName
    /// The text form. Addresses are in canonical notation.
    let text: String

    /// Parses a DNS name or an IP address. Returns nil for anything else, such as a name with a port. The first label
    /// may be the wildcard `*`.
    init?(_ text: String) {
        if let address = Self.address(text) {
            self.init(address)
            return
        }
        let labels = (text.hasPrefix("*.") ? text.dropFirst(2) : text[...])
            .split(separator: ".", omittingEmptySubsequences: false)
        // No top-level domain is a number: 10.0.0.300 is a mistyped address.
        guard text.utf8.count <= 253, labels.last?.allSatisfy(\.isNumber) == false,
            labels.allSatisfy({ label in
                (1...63).contains(label.utf8.count)
                    && label.utf8.allSatisfy { Character(UnicodeScalar($0)).isHostPart }
            })
        else { return nil }
        self.init(name: .dnsName(text.lowercased()), text: text.lowercased())
    }

    /// Converts a name from a certificate. Returns nil unless it is a DNS name or an IP address.
    init?(_ name: GeneralName) {
        switch name {
        case .dnsName(let text): self.init(name: name, text: text)
        case .ipAddress(let address): self.init(Array(address.bytes))
        default: return nil
        }
    }

    private init(name: GeneralName, text: String) {
        self.name = name
        self.text = text
    }

    private init?(_ address: [UInt8]) {
        guard address.count == 4 || address.count == 16 else { return nil }
        var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard inet_ntop(address.count == 4 ? AF_INET : AF_INET6, address, &text, socklen_t(text.count)) != nil else {
            return nil
        }
        self.init(
            name: .ipAddress(ASN1OctetString(contentBytes: address[...])),
            text: String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self))
    }

    private static func address(_ text: String) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: 16)
        if inet_pton(AF_INET6, text, &bytes) == 1 { return bytes }
        return inet_pton(AF_INET, text, &bytes) == 1 ? Array(bytes.prefix(4)) : nil
    }
}

extension Character {
    /// DNS allows letters, digits and `-`. Container names also use `_`.
    fileprivate var isHostPart: Bool { self.isASCII && (self.isLetter || self.isNumber || self == "-" || self == "_") }
}
