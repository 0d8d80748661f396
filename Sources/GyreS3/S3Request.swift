import Crypto
import FoundationEssentials
import NIOCore
import NIOHTTP1

/// One S3 operation. It is signed again for each attempt.
struct S3Request: Sendable {
    enum Operation: Sendable {
        case put(Payload)
        case get(range: Range<UInt64>?)
        case list(query: [String: String])
        case delete
    }

    /// The body of an upload. Its hashes are computed once for all attempts.
    struct Payload: Sendable {
        static let empty = Payload(ByteBuffer())

        let bytes: ByteBuffer
        /// The SHA-256 hash in hexadecimal.
        let sha256: String
        /// The MD5 hash in Base64. Buckets with object lock refuse an upload without it.
        let md5: String

        init(_ bytes: ByteBuffer) {
            var sha256 = SHA256()
            var md5 = Insecure.MD5()
            bytes.withUnsafeReadableBytes { pointer in
                sha256.update(bufferPointer: pointer)
                md5.update(bufferPointer: pointer)
            }
            self.bytes = bytes
            self.sha256 = Signature.hexadecimal(Array(sha256.finalize()))
            self.md5 = Data(Array(md5.finalize())).base64EncodedString()
        }
    }

    static let keyBytesMax = 1_024
    /// The maximum size of an upload or download. Both are buffered in memory.
    static let objectBytesMax = 1 << 30
    /// The maximum size of a page of a listing. A page has at most 1,000 keys, and encoding can triple their length.
    static let pageBytesMax = 8 << 20

    let operation: Operation
    /// The object's key, or the prefix of a listing.
    let key: String

    var method: HTTPMethod {
        switch self.operation {
        case .put: .PUT
        case .get, .list: .GET
        case .delete: .DELETE
        }
    }

    /// The verb in error messages.
    var action: String {
        switch self.operation {
        case .put: "write"
        case .get: "read"
        case .list: "list"
        case .delete: "delete"
        }
    }

    /// The action in an IAM policy.
    var permission: String {
        switch self.operation {
        case .put: "s3:PutObject"
        case .get: "s3:GetObject"
        case .list: "s3:ListBucket"
        case .delete: "s3:DeleteObject"
        }
    }

    var payload: Payload {
        guard case .put(let payload) = self.operation else { return Payload.empty }
        return payload
    }

    var range: Range<UInt64>? {
        guard case .get(let range) = self.operation else { return nil }
        return range
    }

    /// The limit on the body of a successful reply.
    var replyBytesMax: Int {
        guard case .get = self.operation else { return Self.pageBytesMax }
        return Self.objectBytesMax
    }

    /// The query in canonical form: encoded, and sorted by name.
    var query: String {
        guard case .list(let parameters) = self.operation else { return "" }
        let sorted = parameters.sorted { $0.key < $1.key }
        return sorted.map { "\($0.key)=\(URIEncoding.encode($0.value))" }.joined(separator: "&")
    }

    /// The headers that depend on the operation, with names in lower case.
    var headers: [String: String] {
        if case .put(let payload) = self.operation {
            return ["content-md5": payload.md5, "content-type": "application/octet-stream"]
        }
        guard let range = self.range else { return [:] }
        precondition(!range.isEmpty, "HTTP cannot express an empty range")
        return ["range": "bytes=\(range.lowerBound)-\(range.upperBound - 1)"]
    }

    /// The encoded path of the request to the bucket at `address`.
    func path(at address: Endpoint) -> String {
        if case .list = self.operation { return address.path.isEmpty ? "/" : address.path }
        return address.path + "/" + URIEncoding.encode(self.key, keepingSlashes: true)
    }
}
