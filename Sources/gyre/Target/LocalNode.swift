import ArgumentParser
import Glibc
import GyreMembership
import NIOCore
import NIOPosix

/// The node on this machine, as its settings describe it.
struct LocalNode {
    /// The configuration file that the packages install.
    private static let packaged = "/etc/gyre/gyre.yaml"

    /// The source of the settings, for messages.
    let origin: String
    /// The path of the node's `admin.sock`.
    let socket: String
    /// The node's network address, or nil if it listens on any free port.
    let address: PeerAddress?
    /// Whether the node listens at the default address of client commands.
    let isAtStandard: Bool
    /// The node's CA file, or nil if TLS is off.
    let authorities: String?

    /// Finds the node's settings in GYRE_CONFIG, in GYRE_DATA and the other variables (as in a container), or in the
    /// packaged file, in that order. Returns nil if there is no node, or if this user cannot read its settings.
    static func find() throws(CommandFailure) -> LocalNode? {
        var path = EnvironmentNames.path("CONFIG")
        let hasVariables = path != nil || EnvironmentNames.value("DATA") != nil
        if !hasVariables, access(self.packaged, R_OK) == 0 { path = self.packaged }
        var file: [String: [String]] = [:]
        // Names are not checked, because the file may be from another version or partly edited.
        if let path { file = try YAMLSettings.read(path, names: nil).mapValues(\.texts) }
        // Ignore GYRE_ variables for the packaged file, because the service does not run in this user's environment.
        return LocalNode(origin: path ?? "GYRE_DATA") { name in
            (hasVariables ? EnvironmentNames.value(EnvironmentNames.spelt(name)) : nil) ?? file[name]?.first
        }
    }

    private init?(origin: String, setting: (String) -> String?) {
        guard let data = setting("data") else { return nil }
        let standard = PeerAddress.standard
        let listen = PeerAddress(typed: setting("listen") ?? standard.host, host: standard.host, port: standard.port)
        let isEverywhere = ["0.0.0.0", "::"].contains(listen?.host ?? "")
        self.origin = origin
        self.socket = HomePath.dataDirectory(data) + "/admin.sock"
        self.isAtStandard =
            listen?.port == standard.port
            && (isEverywhere || [standard.host, "localhost"].contains(listen?.host ?? ""))
        self.address = listen.flatMap {
            $0.port == 0 ? nil : PeerAddress(host: isEverywhere ? standard.host : $0.host, port: $0.port)
        }
        self.authorities =
            setting("tls").flatMap(SwitchText.value) == false ? nil : setting("tls-ca").map(HomePath.expanded)
    }

    /// Connects to the node's admin socket. Returns 0 on success, or the `errno` of the failure.
    func knock() -> Int32 { Self.knock(try? SocketAddress(unixDomainSocketPath: self.socket)) }

    /// Whether any process accepts connections at the default address.
    static var isStandardTaken: Bool {
        self.knock(try? SocketAddress(ipAddress: PeerAddress.standard.host, port: Int(PeerAddress.standard.port))) == 0
    }

    private static func knock(_ address: SocketAddress?) -> Int32 {
        guard let address else { return ENAMETOOLONG }
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(.seconds(1))
        do { try bootstrap.connect(to: address).wait().close(promise: nil) } catch {
            // A local refusal is immediate. A timeout or EAGAIN means that a listener exists but its backlog is full.
            guard let code = (error as? IOError)?.errnoCode, code != EAGAIN else { return 0 }
            return code
        }
        return 0
    }
}
