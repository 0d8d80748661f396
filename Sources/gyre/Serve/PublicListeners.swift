import ArgumentParser
import Glibc
import GyreAdmin
import GyreMembership
import GyreMessages
import GyreServer

/// Keeps a node off the network until its operator has decided on authentication and TLS.
enum PublicListeners {
    /// The directory in which `gyre certs` creates its files by default.
    private static let certificates = "certs"

    /// Prints instructions and throws if other machines could reach the node, and a decision is missing.
    static func check(_ options: ServerOptions) throws(ExitCode) {
        let lacksAuth = options.origins["auth"] == nil
        let lacksTLS = options.origins["tls"] == nil && options.tls == nil
        guard let address = options.publicListeners.first, lacksAuth || lacksTLS else { return }
        let missing = (lacksAuth ? ["auth"] : []) + (lacksTLS ? ["tls"] : [])
        let isOtherOff = !lacksAuth && options.leastAccess != .on || !lacksTLS && options.tls == nil
        let files = "\(self.certificates)/\(options.name)"
        var flags = lacksAuth ? ["--auth", "on"] : []
        var commands: [[String]] = []
        if lacksTLS {
            commands = self.certificateCommands(options)
            flags += ["--tls-cert", "\(files).pem", "--tls-key", "\(files)-key.pem"]
            flags += ["--tls-ca", "\(self.certificates)/ca.pem"]
        }
        commands.append(CommandLine.arguments.dropFirst() + flags)
        var paragraphs = [
            "other machines could reach this node at \(address), so you must set "
                + missing.map { "--\($0)" }.joined(separator: " and ") + ". "
                + (isOtherOff ? "To turn it on in" : "To secure") + " a new cluster, run:",
            self.script(commands),
        ]
        if lacksTLS { paragraphs.append("Create the certificates of all nodes in the same directory.") }
        if lacksAuth {
            let socket = options.dataDirectory + "/admin.sock"
            paragraphs.append("When the cluster is running, add the first user on one of its machines:")
            paragraphs.append(
                self.script([["user", "add", "ops", "--grant", "read,write,list,admin:*", "--node", socket]]))
        }
        paragraphs.append(
            "On a trusted network, or to keep an existing cluster as it is, add "
                + missing.map { "--\($0) off" }.joined(separator: " ") + " instead (in a configuration file, "
                + missing.map { "'\($0): off'" }.joined(separator: " and ") + "). See docs/operating/security.md.")
        StandardStreams.writeError(lines: "gyre: " + paragraphs.joined(separator: "\n\n"))
        throw .usage
    }

    /// The commands that create a certificate for every address at which the node is reached.
    private static func certificateCommands(_ options: ServerOptions) -> [[String]] {
        let announced = [options.advertise, options.respAdvertise, options.regionAdvertise].compactMap { $0 }
        let hosts = Set((announced + options.publicListeners).map(\.host)).subtracting(["0.0.0.0", "::"])
        let node = ["certs", "node", options.name] + hosts.sorted().flatMap { ["--host", $0] }
        guard access("\(self.certificates)/ca.pem", F_OK) != 0 else { return [node] }
        return [["certs", "init"] + (options.origins["cluster"] == nil ? [] : ["--cluster", options.cluster]), node]
    }

    /// Shell commands that call this program by the name under which it was started.
    private static func script(_ commands: [[String]]) -> String {
        let lines = commands.map { (CommandLine.arguments.prefix(1) + $0).map(ShellWord.quoted).joined(separator: " ") }
        return lines.map { "  " + $0 }.joined(separator: "\n")
    }
}
