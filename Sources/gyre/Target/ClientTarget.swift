import Glibc
import GyreClient
import GyreMembership

/// The nodes that a command connects to, and its credentials
/// (docs/operating/configuration.md#connect-with-the-gyre-command).
struct ClientTarget {
    /// How a command may connect to the local node if no node is named.
    enum LocalWay {
        case overSocket, overNetwork, never
    }

    /// Addresses, or the path of a socket.
    var nodes: [String]
    var tls: TLSOptions?
    var login: ClientLogin?
    /// The hint to show if no node responds and the addresses came from a file.
    var hintIfUnreachable: String?
    /// The hint that replaces `hintIfUnreachable` if the error already names its cause, such as a wrong port or missing
    /// TLS.
    var hintIfRejected: String?
    /// The hint to show if access is denied. It is set only when it is more specific than the client library's.
    var hintIfDenied: String?

    /// Returns `error` with the matching hint attached.
    func explained(_ error: any Error) -> any Error {
        guard var error = error as? GyreError else { return error }
        var hint = error.isDenied ? self.hintIfDenied : nil
        if error.code == .noNodeReachable, !error.hasReachedCluster {
            hint = error.commandHint.isEmpty ? self.hintIfRejected : self.hintIfUnreachable
        }
        error.commandHint = hint ?? error.commandHint
        return error
    }
}

extension ClusterOptions {
    /// Resolves the target from, in order of precedence, the flags, the environment, the client configuration file and
    /// the local node. May prompt for a secret.
    func target(_ way: ClientTarget.LocalWay = .overSocket) throws -> ClientTarget {
        var target = ClientTarget(nodes: self.nodes.words)
        if target.nodes.isEmpty {
            EnvironmentNames.warn()
            target.nodes = [EnvironmentNames.value("NODES") ?? ""].words
        }
        target.nodes = target.nodes.map(HomePath.expanded)
        // Skip the client file: the admin socket needs no credentials, and must stay usable if that file is invalid.
        if target.hasSocketsOnly {
            guard self.login.user == nil, self.login.secretFile == nil else {
                throw CommandFailure(
                    .usage, "--user and --secret-file have no effect on an admin socket, which has full access")
            }
            return target
        }
        var file = try ClientFile.find()
        let named = self.login.namedUser
        if named.map({ $0 != file.user }) ?? self.tls.namesCertificate { file = file.anonymous }
        let user = named ?? file.user
        guard user != nil || self.login.secretFile == nil else {
            throw CommandFailure(.usage, "--secret-file has no effect without a user; add --user NAME")
        }
        var saved = file.tls
        if target.nodes.isEmpty, let path = file.path, !file.nodes.isEmpty {
            target.nodes = file.nodes
            target.hintIfUnreachable = "check the addresses in \(path) and that the nodes are running"
            target.hintIfRejected = "check the settings in \(path)"
        }
        if target.nodes.isEmpty, way != .never {
            // A command that names a user gets that user's permissions, not the admin socket's full access.
            let isNobody = user == nil && !self.tls.namesCertificate && saved.certificate == nil
            let authorities = try target.findLocalNode(maySocket: isNobody && way == .overSocket)
            saved.authorities = saved.authorities ?? authorities
        }
        if target.hasSocketsOnly { return target }
        if target.nodes.isEmpty { target.nodes = [PeerAddress.standard.description] }
        target.nodes = target.nodes.map { PeerAddress(typed: $0, port: PeerAddress.standard.port)?.description ?? $0 }
        target.tls = try self.tls.options(saved: saved)
        target.login = try user.map { try self.login.login(of: $0, saved: file.secretFile) }
        if named == nil, let user, let path = file.path {
            target.hintIfDenied =
                "check user \(user) and its secret in \(path), or choose another user with --user NAME"
        }
        return target
    }
}

extension ClientTarget {
    fileprivate var hasSocketsOnly: Bool { !self.nodes.isEmpty && self.nodes.allSatisfy { $0.contains("/") } }

    /// Targets the local node, if there is one and no other process listens at the default address. Returns the CA file
    /// to trust for that node.
    fileprivate mutating func findLocalNode(maySocket: Bool) throws(CommandFailure) -> String? {
        let found: LocalNode?
        do { found = try LocalNode.find() } catch {
            guard LocalNode.isStandardTaken else { throw error }
            return nil
        }
        // If another process, such as a test cluster, listens at the default address, use it and not the configured
        // node.
        guard let node = found, node.isAtStandard || !LocalNode.isStandardTaken else { return nil }
        let answer = node.knock()
        self.hintIfUnreachable = "check that the node configured by \(node.origin) is running, or use --node HOST:PORT"
        if maySocket, answer == 0 {
            self.nodes = [node.socket]
            return nil
        }
        if maySocket, answer == EACCES {
            self.hintIfDenied = "run the command with sudo, or authenticate with --user NAME"
            self.hintIfRejected = "run the command with sudo"
            self.hintIfUnreachable = "run the command with sudo; otherwise \(self.hintIfUnreachable ?? "")"
        }
        // The listener at the default address is known to be this node only if the node's admin socket responds.
        guard let address = node.address, !node.isAtStandard || answer == 0 else { return nil }
        self.nodes = [address.description]
        return node.authorities
    }
}
