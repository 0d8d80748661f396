import Glibc

/// The variables that select a proxy. Gyre connects only directly, so it refuses an endpoint for which they demand one.
struct ProxySettings: Sendable {
    private static let secureNames = ["https_proxy", "HTTPS_PROXY"]
    private static let plainNames = ["http_proxy", "HTTP_PROXY"]

    /// The name of the variable that is set for each scheme. Its value is not kept, because it may contain a password.
    private let secureVariable: String?
    private let plainVariable: String?
    /// The entries of `NO_PROXY`, in lower case.
    private let exceptions: [String]

    init(_ variables: [String: String]) {
        self.secureVariable = Self.secureNames.first { variables[$0] != nil }
        self.plainVariable = Self.plainNames.first { variables[$0] != nil }
        self.exceptions = ["no_proxy", "NO_PROXY"].compactMap { variables[$0] }.flatMap { list in
            list.split { $0 == "," || $0.isWhitespace }.map { $0.lowercased() }
        }
    }

    /// Throws if requests to `endpoint` must go through a proxy.
    func requireDirectAccess(to endpoint: Endpoint) throws(S3Error) {
        guard let variable = endpoint.usesTLS ? self.secureVariable : self.plainVariable,
            !self.exceptions.contains(where: { Self.exception($0, covers: endpoint) })
        else { return }
        throw S3Error.settings(
            "\(variable) applies to \(endpoint), but Gyre cannot use a proxy; to connect directly, add"
                + " \(endpoint.host) to NO_PROXY")
    }

    /// An exception is `*`, a network such as `10.0.0.0/8`, or a host or domain with an optional port.
    private static func exception(_ exception: String, covers endpoint: Endpoint) -> Bool {
        let parts = exception.split(separator: "/")
        if parts.count == 2, let bits = Int(parts[1]) {
            guard let network = self.bits(of: String(parts[0])), let host = self.bits(of: endpoint.host),
                network.count == host.count, (0...host.count).contains(bits)
            else { return false }
            return network.prefix(bits) == host.prefix(bits)
        }
        let domain = String(exception.drop { $0 == "*" || $0 == "." })
        let names = [endpoint.host, "[\(endpoint.host)]"].flatMap { [$0, "\($0):\(endpoint.port)"] }
        return exception == "*" || names.contains { $0 == domain || $0.hasSuffix("." + domain) }
    }

    /// The bits of an IP address, or nil for a host name.
    private static func bits(of host: String) -> [Bool]? {
        let isIPv6 = host.contains(":")
        var bytes = [UInt8](repeating: 0, count: isIPv6 ? 16 : 4)
        guard inet_pton(isIPv6 ? AF_INET6 : AF_INET, host, &bytes) == 1 else { return nil }
        return bytes.flatMap { byte in (0..<8).map { (bit: UInt8) in byte & (0x80 >> bit) != 0 } }
    }
}
