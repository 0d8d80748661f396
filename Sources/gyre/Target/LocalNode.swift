import ArgumentParser
import Glibc
import GyreMembership
import NIOCore
import NIOPosix

/// The node of this machine, as its settings describe it. Pure value, but for the functions that say that they connect.
struct LocalNode {
    /// Where the packages keep a node's settings.
    private static let packaged = "/etc/gyre/gyre.yaml"

    /// Where its settings are, for a person.
    let origin: String
    /// The path of its `admin.sock`.
    let socket: String
    /// Where clients reach it over the network; nil when it takes any free port.
    let address: PeerAddress?
    /// Whether it listens where commands look by default.
    let isAtStandard: Bool
    /// The file of its authorities; nil when it does not encrypt.
    let authorities: String?

    /// The node of GYRE_CONFIG; else that of GYRE_DATA and the other variables, as in a container; else that of the packages. Nil when there
    /// is none, or this user may not read about it.
    static func find() throws(CommandFailure) -> LocalNode? {
        var path = EnvironmentNames.path("CONFIG")
        let hasVariables = path != nil || EnvironmentNames.value("DATA") != nil
        if !hasVariables, access(self.packaged, R_OK) == 0 { path = self.packaged }
        var file: [String: [String]] = [:]
        // Its other settings may be those of another version, or half written.
        if let path { file = try YAMLSettings.read(path, names: nil).mapValues(\.texts) }
        // A service does not see the variables of whoever types a command.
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

    /// Connects to its socket, and returns 0 or the `errno` of that.
    func knock() -> Int32 { Self.knock(try? SocketAddress(unixDomainSocketPath: self.socket)) }

    /// Connects to where commands look by default, and says whether anything listens there.
    static var isStandardTaken: Bool {
        self.knock(try? SocketAddress(ipAddress: PeerAddress.standard.host, port: Int(PeerAddress.standard.port))) == 0
    }

    private static func knock(_ address: SocketAddress?) -> Int32 {
        guard let address else { return ENAMETOOLONG }
        let bootstrap = ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connectTimeout(.seconds(1))
        do { try bootstrap.connect(to: address).wait().close(promise: nil) } catch {
            // On this machine a refusal comes at once. Only a listener that has too many waiting keeps silent, or says to try again.
            guard let code = (error as? IOError)?.errnoCode, code != EAGAIN else { return 0 }
            return code
        }
        return 0
    }
}
