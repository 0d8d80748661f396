import FoundationEssentials
import GyreBase
import GyreSystem
import NIOCore
import NIOHTTP1

/// An HTTP service that issues temporary credentials. Its requests are not signed, and redirects are not followed.
struct CredentialService: Sendable {
    private struct Document: Decodable {
        enum CodingKeys: String, CodingKey {
            case key = "AccessKeyId"
            case secret = "SecretAccessKey"
            case token = "Token"
            case expiration = "Expiration"
        }

        let key: String
        let secret: String
        let token: String
        let expiration: String
    }

    private static let replyBytesMax = 1 << 20

    let endpoint: Endpoint
    /// What the operator should check if the service cannot be reached or its reply is invalid.
    private let advice: String
    private let connections: ConnectionPool

    init(_ endpoint: Endpoint, timeout: TimeAmount, caBundlePath: String?, advice: String) throws(S3Error) {
        self.endpoint = endpoint
        self.advice = advice
        self.connections = try ConnectionPool(
            address: endpoint, caBundlePath: caBundlePath, connectTimeout: timeout, stallTimeout: timeout)
    }

    /// Returns the reply, whatever its status. `target` follows the endpoint's base path.
    func send(
        _ method: HTTPMethod, _ target: String, headers: HTTPHeaders, body: String = ""
    ) throws(RequestFailure) -> Reply {
        var head = HTTPRequestHead(
            version: .http1_1, method: method, uri: self.endpoint.path + target, headers: headers)
        head.headers.add(name: "host", value: self.endpoint.authority)
        head.headers.add(name: "user-agent", value: "gyre")
        if method != .GET { head.headers.add(name: "content-length", value: String(body.utf8.count)) }
        let transfer = Transfer(body: ByteBuffer(string: body), replyBytesMax: Self.replyBytesMax)
        do throws(RequestFailure) {
            return try self.connections.send(transfer, head: head)
        } catch {
            throw RequestFailure(kind: error.kind, cause: error.cause, advice: self.advice)
        }
    }

    /// Returns the body of a reply with status 200. Like botocore, it treats every other status as worth retrying,
    /// because the local agents refuse requests while they start. The body of an error is never quoted.
    func body(of reply: Reply, advice: String) throws(RequestFailure) -> ByteBuffer {
        let status = reply.head.status.code
        guard status != 200 else { return reply.body }
        let kind: S3Error.Kind = RetryRule.isTransient(status: status, code: "") ? .unreachable : .denied
        throw RequestFailure(kind: kind, cause: "the service refused the request (HTTP \(status))", advice: advice)
            .retried
    }

    /// Reads the JSON document of the container and instance metadata services.
    func credentials(inJSON body: ByteBuffer) throws(RequestFailure) -> Credentials {
        guard let document = try? JSONDecoder().decode(Document.self, from: Data(body.readableBytesView)) else {
            throw self.invalidReply
        }
        return try self.credentials(
            key: document.key, secret: document.secret, token: document.token, expiration: document.expiration)
    }

    func credentials(
        key: String?, secret: String?, token: String?, expiration: String?
    ) throws(RequestFailure) -> Credentials {
        let values = ["key": key, "secret": secret, "token": token].compactMapValues { $0 }.filter { !$0.value.isEmpty }
        guard var credentials = try? Credentials(values, names: (key: "key", secret: "secret", token: "token")),
            let expiry = RFC3339.parse(expiration ?? "")
        else { throw self.invalidReply }
        credentials.expiry = expiry
        return credentials
    }

    var invalidReply: RequestFailure {
        RequestFailure(kind: .other, cause: "the reply contains no valid credentials", advice: self.advice).retried
    }
}
