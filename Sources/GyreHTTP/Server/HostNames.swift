import NIOCore

/// The host names that clients may use to reach a node over loopback.
///
/// Browsers isolate pages by host name. In a DNS rebinding attack, the owner of an open page points its name at
/// 127.0.0.1, and the browser then treats this node as the same origin. The node therefore accepts only names that an
/// attacker cannot control: loopback addresses, `localhost`, and the names that the operator adds.
package struct HostNames: Sendable {
    private let allowed: Set<String>

    /// Accepts the loopback names and `allowed`, and refuses all others. `*` allows every name.
    package init(allowed: [String] = []) { self.allowed = Set(allowed.map { $0.lowercased() }) }

    /// Whether to serve a request for `host` that arrived over loopback.
    func answers(to host: String) -> Bool {
        Self.isLoopback(host) || self.allowed.contains(host) || self.allowed.contains("*")
    }

    /// Extracts the host from a `Host` header, in lower case and without port or brackets. The result is empty if the
    /// header names no host, and nil if it is malformed (RFC 9110 §7.2; RFC 3986 §3.2.2).
    package static func host(in value: String) -> String? {
        let text = value.lowercased()
        let host: Substring
        let rest: Substring
        if text.hasPrefix("[") {
            guard let end = text.firstIndex(of: "]") else { return nil }
            host = text[..<end].dropFirst()
            rest = text[end...].dropFirst()
            guard self.ipv6(String(host)) != nil else { return nil }
        } else {
            host = text.prefix { $0 != ":" }
            rest = text[host.endIndex...]
            guard host.utf8.allSatisfy(self.isNameByte) else { return nil }
        }
        let isPort = rest.first == ":" && rest.utf8.dropFirst().allSatisfy { (0x30...0x39).contains($0) }
        guard rest.isEmpty || isPort else { return nil }
        // A trailing dot only marks the name as fully qualified.
        return String(host.hasSuffix(".") ? host.dropLast() : host)
    }

    /// Whether `byte` is valid in a host name: an unreserved character or part of a percent escape.
    private static func isNameByte(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"): true
        default: "-._~%".utf8.contains(byte)
        }
    }

    /// Whether `host` refers to loopback. This includes the wildcard addresses, which connect to loopback, and the
    /// empty host, which browsers never send.
    static func isLoopback(_ host: String) -> Bool {
        if host.isEmpty || host == "localhost" { return true }
        // A registrable domain name never ends in a number.
        if host.allSatisfy({ $0.isASCII && $0.isNumber || $0 == "." }) {
            return host.hasPrefix("127.") || host.allSatisfy { $0 == "0" || $0 == "." }
        }
        guard let address = self.ipv6(host) else { return false }
        return address == "::1" || address == "::" || address.hasPrefix("::ffff:127.")
    }

    /// An IPv6 address in its shortest form; nil for anything else.
    private static func ipv6(_ text: String) -> String? {
        guard let address = try? SocketAddress(ipAddress: text, port: 0), address.protocol == .inet6 else { return nil }
        return address.ipAddress
    }
}
