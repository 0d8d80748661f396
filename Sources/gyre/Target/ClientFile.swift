import ArgumentParser
import Glibc
import GyreClient

/// What somebody has saved for commands: where the cluster is, whom to trust, and who to be. Pure value.
struct ClientFile {
    private static let names: Set<String> = ["nodes", "user", "secret-file", "tls-ca", "tls-cert", "tls-key"]

    /// Where it was found; nil when there is none.
    private(set) var path: String?
    private(set) var nodes: [String] = []
    private(set) var user: String?
    private(set) var secretFile: String?
    private(set) var tls = TLSOptions()

    /// The file that GYRE_CLIENT_CONFIG names, which must be there; else the one in the user's home, which need not.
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
        // Commands are typed in any folder.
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

    /// Without what says who to be, for a command that names somebody else.
    var anonymous: ClientFile {
        ClientFile(path: self.path, nodes: self.nodes, tls: TLSOptions(authorities: self.tls.authorities))
    }
}
