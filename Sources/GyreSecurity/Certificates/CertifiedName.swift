/// The identity in a Gyre certificate's URI name: `gyre://CLUSTER/node/NAME` or `gyre://CLUSTER/user/NAME`.
package struct CertifiedName: Hashable, Sendable, CustomStringConvertible {
    /// What the certificate is for.
    package enum Role: String, Hashable, Sendable {
        /// A member of the cluster.
        case node
        /// A client that authenticates as this user without a secret.
        case user
    }

    package let cluster: String
    package let role: Role
    /// The name of the node or user.
    package let name: String

    package init(cluster: String, role: Role, name: String) {
        self.cluster = cluster
        self.role = role
        self.name = name
    }

    /// The URI.
    package var description: String {
        "gyre://\(Self.escaped(self.cluster))/\(self.role.rawValue)/\(Self.escaped(self.name))"
    }

    /// Parses the format of `description`. Returns nil for any other URI.
    package init?(uri: String) {
        guard uri.hasPrefix("gyre://") else { return nil }
        let parts = uri.dropFirst(7).split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 3, let role = Role(rawValue: String(parts[1])), let cluster = Self.unescaped(parts[0]),
            let name = Self.unescaped(parts[2]), !cluster.isEmpty, !name.isEmpty
        else { return nil }
        self.init(cluster: cluster, role: role, name: name)
    }

    /// Everything but RFC 3986's unreserved characters becomes `%XX`, so that each name has one spelling.
    private static func escaped(_ text: String) -> String {
        var result = ""
        for byte in text.utf8 {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "~"):
                result.unicodeScalars.append(Unicode.Scalar(byte))
            default: result += "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16, uppercase: true)
            }
        }
        return result
    }

    private static func unescaped(_ text: Substring) -> String? {
        var bytes: [UInt8] = []
        var rest = text.utf8[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            guard rest.count >= 2, let value = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16) else {
                return nil
            }
            rest = rest.dropFirst(2)
            bytes.append(value)
        }
        guard let result = String(validating: bytes, as: UTF8.self), Self.escaped(result) == text else { return nil }
        return result
    }
}
