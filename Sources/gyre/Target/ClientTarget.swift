import Glibc
import GyreClient
import GyreMembership

/// Whom a command asks, and as who (docs/operating/configuration.md#connect-with-the-gyre-command). Pure value.
struct ClientTarget {
    /// How the node of this machine may be asked when no node is named.
    enum LocalWay {
        case overSocket, overNetwork, never
    }

    /// Addresses, or the path of a socket.
    var nodes: [String]
    var tls: TLSOptions?
    var login: ClientLogin?
    /// What to try when no node answers, where a file has said which.
    var hintIfUnreachable: String?
    /// What to try instead when the error already names its cause, such as a wrong port or missing TLS.
    var hintIfRejected: String?
    /// What to try when the command is refused, where there is more to say than the client knows.
    var hintIfDenied: String?

    /// `error` with what is known here.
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
    /// Flags win over the environment, that over the client's file, and that over the node of this machine. May ask for a secret.
    func target(_ way: ClientTarget.LocalWay = .overSocket) throws -> ClientTarget {
        var target = ClientTarget(nodes: self.nodes.words)
        if target.nodes.isEmpty {
            EnvironmentNames.warn()
            target.nodes = [EnvironmentNames.value("NODES") ?? ""].words
        }
        target.nodes = target.nodes.map(HomePath.expanded)
        // Over a node's own socket nobody is asked who it is, and no file may keep its owner out.
        if target.hasSocketsOnly { return target }
        var file = try ClientFile.find()
        let named = self.login.namedUser
        if named.map({ $0 != file.user }) ?? self.tls.namesCertificate { file = file.anonymous }
        let user = named ?? file.user
        var saved = file.tls
        if target.nodes.isEmpty, let path = file.path, !file.nodes.isEmpty {
            target.nodes = file.nodes
            target.hintIfUnreachable = "check the addresses in \(path) and that the nodes are running"
            target.hintIfRejected = "check the settings in \(path)"
        }
        if target.nodes.isEmpty, way != .never {
            // Whoever says who it is gets the rights of that user, and not all.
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

    /// Names the node of this machine, if there is one and nothing else listens at the default address. Returns the authorities to trust then.
    fileprivate mutating func findLocalNode(maySocket: Bool) throws(CommandFailure) -> String? {
        let found: LocalNode?
        do { found = try LocalNode.find() } catch {
            guard LocalNode.isStandardTaken else { throw error }
            return nil
        }
        // A cluster that somebody has started to try things must never be mistaken for the one that the machine serves.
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
        // What listens at the default address is known to be this node only while its socket answers.
        guard let address = node.address, !node.isAtStandard || answer == 0 else { return nil }
        self.nodes = [address.description]
        return node.authorities
    }
}
