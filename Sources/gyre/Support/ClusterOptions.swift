import ArgumentParser
import GyreBase
import GyreClient
import GyreExecutor
import GyreMessages

/// The options shared by all commands that connect to a cluster.
struct ClusterOptions: ParsableArguments {
    @Option(
        name: .customLong("node"),
        help: """
            HOST:PORT of a node, or the path of its admin.sock. Can be repeated. Default: GYRE_NODES \
            (comma-separated), then ~/.config/gyre/client.yaml, then the local node.
            """
    )
    var nodes: [String] = []
    @OptionGroup var login: LoginFlags
    @OptionGroup var tls: TLSClientFlags
    @Flag(help: "Print the result or error as JSON.") var json = false
    @Option(help: "Request timeout, such as 500ms or 2s.") var timeout = TimeText(seconds: 1)

    /// A busy node can need several seconds to verify a password, which is slow by design.
    private static let loginTimeout = Duration.seconds(10)

    /// Runs `body` with a client of the cluster, and closes the client afterwards.
    ///
    /// A command stays with the cluster in which it began, so that a backup or an import never continues in another
    /// cluster. Only commands that poll and display the current state pass `adoptsNewCluster`.
    func withClient(adoptsNewCluster: Bool = false, _ body: (GyreClient) async throws -> Void) async throws {
        try await reportingFailures(json: self.json) {
            var options = ClientOptions()
            options.name = "gyre"
            options.adoptsNewCluster = adoptsNewCluster
            let target = try self.target()
            (options.tls, options.login) = (target.tls, target.login)
            options.timeout = self.timeout.duration
            options.loginTimeout = max(Self.loginTimeout, self.timeout.duration)
            options.connectTimeout = min(.seconds(1), self.timeout.duration)
            let client = try GyreClient(nodes: target.nodes, options: options)
            do { try await body(client) } catch {
                await client.close()
                throw target.explained(error)
            }
            await client.close()
        }
    }
}

/// R, W, PR or PW on the command line: a number, `one`, `quorum` or `all`.
struct ReplicaCountText: ExpressibleByArgument {
    let count: ReplicaCount

    /// Parses one of the four forms. Returns nil for anything else.
    init?(argument: String) {
        guard let size = QuorumSize(parsing: argument) else { return nil }
        switch size {
        case .one: self.count = .one
        case .quorum: self.count = .quorum
        case .all: self.count = .all
        case .count(let number): self.count = .count(number)
        case .standard, .matching: return nil
        }
    }
}
