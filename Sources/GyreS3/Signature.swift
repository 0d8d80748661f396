import Crypto
import GyreBase
import GyreSystem
import NIOCore
import NIOHTTP1

/// AWS Signature Version 4 in the `Authorization` header, with a signed payload.
enum Signature {
    private static let algorithm = "AWS4-HMAC-SHA256"

    /// The request line and all headers of `request` to the bucket at `address`.
    static func signedHead(
        of request: S3Request, at address: Endpoint, region: String, credentials: Credentials, time: WallTime
    ) -> HTTPRequestHead {
        let timestamp = RFC3339.format(time).filter { $0 != "-" && $0 != ":" }
        var headers = request.headers
        headers["host"] = address.authority
        headers["x-amz-content-sha256"] = request.payload.sha256
        headers["x-amz-date"] = timestamp
        headers["x-amz-security-token"] = credentials.sessionToken
        let sorted = headers.sorted { $0.key < $1.key }
        let names = sorted.map(\.key).joined(separator: ";")
        let headerLines = sorted.map { "\($0.key):\(self.collapsingSpaces($0.value))\n" }.joined()

        let path = request.path(at: address)
        let query = request.query
        let canonicalRequest = [request.method.rawValue, path, query, headerLines, names, request.payload.sha256]
        let requestHash = SHA256.hash(data: Array(canonicalRequest.joined(separator: "\n").utf8))
        let scopeParts = [String(timestamp.prefix(8)), region, "s3", "aws4_request"]
        let scope = scopeParts.joined(separator: "/")
        let stringToSign = [self.algorithm, timestamp, scope, self.hexadecimal(Array(requestHash))]

        var key = Array("AWS4\(credentials.secretAccessKey)".utf8)
        for part in scopeParts { key = self.hmac(part, key: key) }
        let signature = self.hexadecimal(self.hmac(stringToSign.joined(separator: "\n"), key: key))

        var head = HTTPRequestHead(
            version: .http1_1, method: request.method, uri: query.isEmpty ? path : "\(path)?\(query)")
        for header in sorted { head.headers.add(name: header.key, value: header.value) }
        let credential = "\(credentials.accessKeyID)/\(scope)"
        head.headers.add(
            name: "authorization",
            value: "\(self.algorithm) Credential=\(credential), SignedHeaders=\(names), Signature=\(signature)")
        // Proxies may change these headers, so they are not signed.
        head.headers.add(name: "user-agent", value: "gyre")
        head.headers.add(name: "accept-encoding", value: "identity")
        if request.method == .PUT {
            head.headers.add(name: "content-length", value: String(request.payload.bytes.readableBytes))
        }
        return head
    }

    static func hexadecimal(_ bytes: [UInt8]) -> String {
        var text = ""
        for byte in bytes {
            if byte < 16 { text += "0" }
            text += String(byte, radix: 16)
        }
        return text
    }

    private static func collapsingSpaces(_ value: String) -> String {
        value.split(separator: " ").joined(separator: " ")
    }

    private static func hmac(_ text: String, key: [UInt8]) -> [UInt8] {
        Array(HMAC<SHA256>.authenticationCode(for: Array(text.utf8), using: SymmetricKey(data: key)))
    }
}
