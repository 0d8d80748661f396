import ArgumentParser
import Glibc
import GyreClient

/// The client configuration file, which has the node addresses, the trusted CAs and the credentials for commands.
struct ClientFile {
    private static let names: Set<String> = ["nodes", "user", "secret-file", "tls-ca", "tls-cert", "tls-key"]

    /// The path of the file, or nil if there is no file.
    private(set) var path: String?
    private(set) var nodes: [String] = []
    private(set) var user: String?
    private(set) var secretFile: String?
    private(set) var tls = TLSOptions()

    /// Reads the file that GYRE_CLIENT_CONFIG names, which must exist. Otherwise reads the optional file in the user's
    /// configuration directory.
    static func find() throws(CommandFailure) -> ClientFile {
        if let path = EnvironmentNames.path("CLIENT_CONFIG") { return try self.read(path) }
        let folder = EnvironmentNames.value(ofWhole: "XDG_CONFIG_HOME") ?? self.home.map { $0 + "/.config" }
        guard let path = folder.map({ $0 + "/gyre/client.yaml" }), access(path, F_OK) == 0 else { return ClientFile() }
        return try self.read(path)
    }

    private static var home: String? { EnvironmentNames.value(ofWhole: "HOME") }

    private static func read(_ path: String) throws(CommandFailure) -> ClientFile {
        let settings = try YAMLSettings.read(path, names: self.names, lists: ["nodes"]).mapValues(\.texts)
        func text(_ name: String) -> String? { settings[name]?.first { !$0.isEmpty } }
        // Paths are relative to the file, because commands can run in any directory.
        func placed(_ name: String) -> String {
            if name.hasPrefix("~/"), let home = self.home { return home + name.dropFirst() }
            guard !name.hasPrefix("/"), let slash = path.lastIndex(of: "/") else { return name }
            return path[...slash] + name
        }
        return ClientFile(
            path: path, nodes: (settings["nodes"] ?? []).words.map { $0.contains("/") ? placed($0) : $0 },
            user: text("user"), secretFile: text("secret-file").map(placed),
            tls: TLSOptions(
                authorities: text("tls-ca").map { $0 == TLSClientFlags.system ? $0 : placed($0) },
                certificate: text("tls-cert").map(placed), key: text("tls-key").map(placed)))
    }

    /// The settings without the credentials, for a command that names a different user.
    var anonymous: ClientFile {
        ClientFile(path: self.path, nodes: self.nodes, tls: TLSOptions(authorities: self.tls.authorities))
    }
}
