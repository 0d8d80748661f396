import NIOCore
import NIOHTTP1

/// The credentials of an EC2 instance's role, from version 2 of the instance metadata service.
struct InstanceRole: CredentialSource {
    private static let rolesPath = "/latest/meta-data/iam/security-credentials/"
    /// Each fetch requests its own session token, so the token can be short-lived.
    private static let tokenSeconds = 300
    private static let roleBytesMax = 128
    private static let advice =
        "check that this is an EC2 instance whose metadata service is enabled; in a container, the service's hop limit"
        + " must be at least 2"

    private let service: CredentialService

    init(_ configuration: AWSConfiguration) throws(S3Error) {
        guard configuration.variables["AWS_EC2_METADATA_DISABLED"]?.lowercased() != "true" else {
            throw S3Error.settings(
                "AWS_EC2_METADATA_DISABLED forbids the use of the instance role; unset it, or provide other credentials"
            )
        }
        let mode = configuration.setting(
            "ec2_metadata_service_endpoint_mode", variables: ["AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE"])
        guard let host = ["ipv4": "169.254.169.254", "ipv6": "fd00:ec2::254"][mode?.value.lowercased() ?? "ipv4"] else {
            throw S3Error.settings("\(mode?.source ?? "the mode") must be IPv4 or IPv6")
        }
        var endpoint = Endpoint(usesTLS: false, host: host, port: 80, path: "")
        if let url = configuration.setting(
            "ec2_metadata_service_endpoint", variables: ["AWS_EC2_METADATA_SERVICE_ENDPOINT"])
        {
            endpoint = try Endpoint.parse(url.value, name: url.source)
        }
        self.service = try CredentialService(
            endpoint, timeout: .seconds(3), caBundlePath: configuration.caBundlePath, advice: Self.advice)
    }

    var name: String { "the instance role at \(self.service.endpoint)" }

    func fetch() throws(RequestFailure) -> Credentials {
        let lifetime: HTTPHeaders = ["x-aws-ec2-metadata-token-ttl-seconds": String(Self.tokenSeconds)]
        let session = try self.service.send(.PUT, "/latest/api/token", headers: lifetime)
        let token = Self.text(of: try self.service.body(of: session, advice: Self.advice))
        guard (1...Credentials.bytesMax).contains(token.utf8.count), token.utf8.allSatisfy(\.isASCIIGraphic) else {
            throw self.service.invalidReply
        }
        let role = Self.text(of: try self.get(Self.rolesPath, token: token))
        guard (1...Self.roleBytesMax).contains(role.utf8.count), role.isAlphanumeric(or: "_+=,.@-") else {
            throw self.service.invalidReply
        }
        return try self.service.credentials(inJSON: self.get(Self.rolesPath + role, token: token))
    }

    private func get(_ path: String, token: String) throws(RequestFailure) -> ByteBuffer {
        let reply = try self.service.send(.GET, path, headers: ["x-aws-ec2-metadata-token": token])
        return try self.service.body(of: reply, advice: "check that an IAM role is attached to the instance")
    }

    private static func text(of body: ByteBuffer) -> String {
        CredentialFile.trimmed(Array(body.readableBytesView)[...])
    }
}
