import Glibc
import Logging
import NIOCore
import Synchronization

/// The names that clients may call a node over loopback.
///
/// Browsers tell pages apart by name. Whoever owns a name can let it point to 127.0.0.1 while a page of theirs is open (DNS rebinding),
/// and to the browser this node is then a part of that page. So only names are answered that nobody else can point here: addresses of
/// loopback, `localhost`, and what the operator adds. Sendable: a lock around what was logged.
package final class HostNames: Sendable {
    /// Names that are logged at most.
    private static let loggedMax = 16
    private static let fileName = "http-names"

    private let allowed: Set<String>
    private let refusesOthers: Bool
    /// Where to note that the directory was never served without these rules; nil when there is nothing to note.
    private let note: String?
    private let logged = Mutex<Set<String>>([])

    /// Answers to `allowed` besides, or to all with `*`, and refuses others.
    package init(allowed: [String] = []) {
        self.allowed = Set(allowed.map { $0.lowercased() })
        self.refusesOthers = true
        self.note = nil
    }

    /// The same for a node that is about to start. A data directory from before there were these rules is served to all names as it was,
    /// with a warning, until the operator adds one.
    package init(allowed: [String], dataDirectory: String) {
        let note = "\(dataDirectory)/\(Self.fileName)"
        func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }
        let isNew = !exists("\(dataDirectory)/identity.json") && !exists("\(dataDirectory)/store")
        self.allowed = Set(allowed.map { $0.lowercased() })
        self.refusesOthers = !allowed.isEmpty || isNew || exists(note)
        self.note = isNew ? note : nil
    }

    /// To be called before the node starts, since a start that fails leaves a directory behind; and again once that is there, in case its
    /// parent was missing.
    package func noteDirectory() {
        guard let note = self.note else { return }
        mkdir(String(note.dropLast(Self.fileName.utf8.count)), 0o700)
        guard let file = fopen(note, "w") else { return }
        fputs("Over loopback, HTTP requests are answered for localhost and --http-allowed-host only.\n", file)
        fclose(file)
    }

    /// Whether a request for `host`, which came over loopback, is to be answered.
    func answers(to host: String, _ log: Logger) -> Bool {
        if Self.isLoopback(host) || self.allowed.contains(host) || self.allowed.contains("*") { return true }
        if self.refusesOthers { return false }
        let isFirst = self.logged.withLock { $0.count < Self.loggedMax && $0.insert(host).inserted }
        if isFirst {
            log.warning(
                """
                served an HTTP request for an unlisted host name over loopback, which allows DNS rebinding attacks; \
                list your clients' host names with --http-allowed-host so that all others are refused
                """, metadata: ["host": "\(host.prefix(255))"])
        }
        return true
    }

    /// The host in the value of a `Host` header, lower case, without port and brackets; empty when it names none, and nil when the value
    /// is malformed (RFC 9110 §7.2, RFC 3986 §3.2.2).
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
        // A dot at the end says that the name is complete.
        return String(host.hasSuffix(".") ? host.dropLast() : host)
    }

    /// Unreserved characters and those of escapes: what a name has that can be looked up.
    private static func isNameByte(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"): true
        default: "-._~%".utf8.contains(byte)
        }
    }

    /// Also for the addresses that mean all of a machine, which connect to loopback, and for a request that names no host: no browser
    /// sends one.
    static func isLoopback(_ host: String) -> Bool {
        if host.isEmpty || host == "localhost" { return true }
        // No name that anybody can register ends in a number.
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
