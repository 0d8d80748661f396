import NIOCore

/// The address of a service or of one bucket.
struct Endpoint: Equatable, Sendable, CustomStringConvertible {
    private static let bytesMax = 1_024

    let usesTLS: Bool
    /// A name or an IP address, without brackets.
    var host: String
    let port: Int
    /// The base path. It is empty, or starts with a slash and does not end with one. It needs no percent-encoding.
    var path: String

    /// The value of the `Host` header.
    var authority: String {
        let name = self.host.contains(":") ? "[\(self.host)]" : self.host
        return self.port == Self.defaultPort(usesTLS: self.usesTLS) ? name : "\(name):\(self.port)"
    }

    var description: String { (self.usesTLS ? "https://" : "http://") + self.authority + self.path }

    static func amazon(service: String = "s3", region: String) -> Endpoint {
        let domain = region.hasPrefix("cn-") ? "amazonaws.com.cn" : "amazonaws.com"
        return Endpoint(usesTLS: true, host: "\(service).\(region).\(domain)", port: 443, path: "")
    }

    var isAmazon: Bool { self.host.hasSuffix(".amazonaws.com") || self.host.hasSuffix(".amazonaws.com.cn") }

    /// Parses the first of these environment variables that is set.
    static func parse(firstOf names: [String], in variables: [String: String]) throws(S3Error) -> Endpoint? {
        for name in names {
            if let text = variables[name] { return try self.parse(text, name: name) }
        }
        return nil
    }

    /// Parses the value of the setting `name`. An error never repeats the value, which may contain a password.
    static func parse(_ text: String, name: String) throws(S3Error) -> Endpoint {
        guard !text.utf8.contains(UInt8(ascii: "@")) else {
            throw S3Error.settings(
                "\(name) must not contain a user name or password; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
        }
        guard text.utf8.count <= self.bytesMax, let endpoint = self.parse(text) else {
            throw S3Error.settings("\(name) is not a valid URL; write https://HOST[:PORT] or http://HOST[:PORT]")
        }
        return endpoint
    }

    private static func parse(_ text: String) -> Endpoint? {
        let usesTLS = text.lowercased().hasPrefix("https://")
        guard usesTLS || text.lowercased().hasPrefix("http://") else { return nil }
        let rest = text.dropFirst(usesTLS ? "https://".count : "http://".count)
        var authority = rest.prefix { $0 != "/" }
        var path = rest.dropFirst(authority.count)
        while path.hasSuffix("/") { path.removeLast() }
        guard path.isAlphanumeric(or: "-._~/") else { return nil }

        var port = self.defaultPort(usesTLS: usesTLS)
        if !authority.hasSuffix("]"), let colon = authority.lastIndex(of: ":") {
            guard let number = UInt16(authority[colon...].dropFirst()), number > 0 else { return nil }
            port = Int(number)
            authority = authority[..<colon]
        }
        guard let host = self.parseHost(authority.lowercased()) else { return nil }
        return Endpoint(usesTLS: usesTLS, host: host, port: port, path: String(path))
    }

    private static func parseHost(_ text: String) -> String? {
        guard text.hasPrefix("["), text.hasSuffix("]") else {
            return !text.isEmpty && text.isAlphanumeric(or: ".-_") ? text : nil
        }
        let address = String(text.dropFirst().dropLast())
        guard address.isAlphanumeric(or: ":."), (try? SocketAddress(ipAddress: address, port: 0)) != nil else {
            return nil
        }
        return address
    }

    private static func defaultPort(usesTLS: Bool) -> Int { usesTLS ? 443 : 80 }
}
