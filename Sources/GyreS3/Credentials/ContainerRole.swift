import NIOCore
import NIOHTTP1

/// The credentials that the agent of Amazon ECS or of EKS Pod Identity serves to a container.
struct ContainerRole: CredentialSource {
    private static let relativeVariable = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
    private static let fullVariable = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
    private static let tokenVariable = "AWS_CONTAINER_AUTHORIZATION_TOKEN"
    private static let tokenFileVariable = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"
    private static let ecsHost = "169.254.170.2"
    private static let agentHosts = [ecsHost, "169.254.170.23", "fd00:ec2::23", "localhost"]
    private static let targetBytesMax = 4_096

    private let service: CredentialService
    /// The path and the query. They can identify the task to the agent, so errors omit them.
    private let target: String
    private let token: String?
    private let tokenPath: String?

    /// Returns nil unless a URI is set.
    init?(_ configuration: AWSConfiguration) throws(S3Error) {
        let variables = configuration.variables
        let variable = variables[Self.relativeVariable] == nil ? Self.fullVariable : Self.relativeVariable
        guard let uri = variables[variable] else { return nil }
        var endpoint = Endpoint(usesTLS: false, host: Self.ecsHost, port: 80, path: "")
        var target = uri
        if variable == Self.fullVariable { (endpoint, target) = try Self.parse(fullURI: uri) }
        guard target.hasPrefix("/"), target.utf8.count <= Self.targetBytesMax, target.utf8.allSatisfy(\.isASCIIGraphic)
        else {
            throw S3Error.settings("\(variable) has an invalid path; it must start with a slash and contain no spaces")
        }
        self.target = target
        self.tokenPath = variables[Self.tokenFileVariable]
        self.token = self.tokenPath == nil ? variables[Self.tokenVariable] : nil
        if let token = self.token { try Credentials.check(token, name: Self.tokenVariable) }
        self.service = try CredentialService(
            endpoint, timeout: .seconds(5), caBundlePath: configuration.caBundlePath,
            advice: "check \(variable), and that the container's credential agent is running")
    }

    var name: String { "the container agent at \(self.service.endpoint)" }

    func fetch() throws(RequestFailure) -> Credentials {
        var token = self.token
        if let path = self.tokenPath { token = try CredentialFile.token(at: path, variable: Self.tokenFileVariable) }
        var headers: HTTPHeaders = ["accept": "application/json"]
        if let token { headers.add(name: "authorization", value: token) }
        let reply = try self.service.send(.GET, self.target, headers: headers)
        let advice = "check the container's role, and \(Self.tokenVariable) or \(Self.tokenFileVariable)"
        return try self.service.credentials(inJSON: self.service.body(of: reply, advice: advice))
    }

    /// Without TLS, the token and the credentials must not leave this machine.
    static func permits(_ endpoint: Endpoint) -> Bool {
        if endpoint.usesTLS || self.agentHosts.contains(endpoint.host) { return true }
        guard let address = try? SocketAddress(ipAddress: endpoint.host, port: 0) else { return false }
        return address.ipAddress == "::1" || address.ipAddress?.hasPrefix("127.") == true
    }

    private static func parse(fullURI uri: String) throws(S3Error) -> (Endpoint, target: String) {
        let scheme = uri.prefix { $0 != "/" }
        let rest = uri.dropFirst(scheme.count + "//".count).drop { $0 != "/" && $0 != "?" }
        let endpoint = try Endpoint.parse(String(uri[..<rest.startIndex]), name: self.fullVariable)
        guard self.permits(endpoint) else {
            throw S3Error.settings(
                "\(self.fullVariable) must use https, a loopback address, or one of the hosts"
                    + " \(self.agentHosts.joined(separator: ", "))")
        }
        return (endpoint, rest.hasPrefix("/") ? String(rest) : "/" + rest)
    }
}
