import GyreBase
import GyreSystem
import NIOCore
import NIOHTTP1

/// Exchanges an OpenID Connect token for the credentials of a role, with AssumeRoleWithWebIdentity of AWS STS.
struct WebIdentity: CredentialSource {
    private static let tokenVariable = "AWS_WEB_IDENTITY_TOKEN_FILE"
    private static let roleBytesMax = 2_048
    private static let sessionNameBytes = 2...64

    private let tokenPath: String
    private let role: String
    private let sessionName: String
    private let service: CredentialService

    /// Returns nil unless a token file is named.
    init?(_ configuration: AWSConfiguration, region: String) throws(S3Error) {
        let variables = configuration.variables
        guard let tokenPath = variables[Self.tokenVariable] else { return nil }
        guard let role = variables["AWS_ROLE_ARN"] else {
            throw S3Error.settings("\(Self.tokenVariable) is set without a role; set AWS_ROLE_ARN")
        }
        guard role.utf8.count <= Self.roleBytesMax, role.utf8.allSatisfy(\.isASCIIGraphic) else {
            throw S3Error.settings("AWS_ROLE_ARN is not the ARN of a role, such as arn:aws:iam::111122223333:role/NAME")
        }
        let sessionName = variables["AWS_ROLE_SESSION_NAME"] ?? "gyre-\(WallTime.current.milliseconds)"
        guard Self.sessionNameBytes.contains(sessionName.utf8.count), sessionName.isAlphanumeric(or: "_+=,.@-") else {
            throw S3Error.settings("AWS_ROLE_SESSION_NAME must be 2 to 64 letters, digits or characters of _+=,.@-")
        }
        let endpoint = try configuration.endpoint(of: "sts") ?? Endpoint.amazon(service: "sts", region: region)
        try ProxySettings(variables).requireDirectAccess(to: endpoint)
        self.tokenPath = tokenPath
        self.role = role
        self.sessionName = sessionName
        self.service = try CredentialService(
            endpoint, timeout: .seconds(10), caBundlePath: configuration.caBundlePath,
            advice: "check the network, AWS_REGION and AWS_ENDPOINT_URL_STS")
    }

    var name: String { "the web identity at \(self.service.endpoint)" }

    /// Reads the token file each time, because the platform replaces the token before it expires.
    func fetch() throws(RequestFailure) -> Credentials {
        let token = try CredentialFile.token(at: self.tokenPath, variable: Self.tokenVariable)
        let fields = [
            ("Action", "AssumeRoleWithWebIdentity"), ("Version", "2011-06-15"), ("RoleArn", self.role),
            ("RoleSessionName", self.sessionName), ("WebIdentityToken", token),
        ]
        let form = fields.map { name, value in "\(name)=\(URIEncoding.encode(value))" }.joined(separator: "&")
        let headers: HTTPHeaders = ["content-type": "application/x-www-form-urlencoded; charset=utf-8"]
        let reply = try self.service.send(.POST, "/", headers: headers, body: form)
        let root = XMLNode.parse(reply.body)
        let error = root?.name == "Error" ? root : root?.child("Error")
        guard reply.isSuccess, error == nil else { throw Self.failure(reply, error: error, token: token) }
        let issued = root?.child("AssumeRoleWithWebIdentityResult")?.child("Credentials")
        return try self.service.credentials(
            key: issued?["AccessKeyId"], secret: issued?["SecretAccessKey"], token: issued?["SessionToken"],
            expiration: issued?["Expiration"])
    }

    private static func failure(_ reply: Reply, error: XMLNode?, token: String) -> RequestFailure {
        let status = reply.head.status.code
        let code = error?["Code"] ?? ""
        let details = ServerText.details(status: status, code: code, message: error?["Message"], hiding: [token])
        if RetryRule.isTransient(status: status, code: code) {
            return RequestFailure(
                kind: .unreachable, cause: "the token service is unavailable (\(details))", advice: "try again later")
        }
        return RequestFailure(
            kind: .denied, cause: "the token service refused the request (\(details))",
            advice: "check \(self.tokenVariable), AWS_ROLE_ARN, the role's trust policy and AWS_ENDPOINT_URL_STS")
    }
}
