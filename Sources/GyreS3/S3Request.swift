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
        case getRetention
        case putRetention(Payload)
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
    /// How much of a reply to GetObjectRetention is read. A store that ignores the query sends the whole object.
    static let retentionBytesMax = 64 << 10

    let operation: Operation
    /// The object's key, or the prefix of a listing.
    let key: String
    /// The KMS key that encrypts an upload.
    var kmsKey: String?

    var method: HTTPMethod {
        switch self.operation {
        case .put, .putRetention: .PUT
        case .get, .list, .getRetention: .GET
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
        case .getRetention: "read the retention of"
        case .putRetention: "set the retention of"
        }
    }

    /// The action in an IAM policy.
    var permission: String {
        switch self.operation {
        case .put: "s3:PutObject"
        case .get: "s3:GetObject"
        case .list: "s3:ListBucket"
        case .delete: "s3:DeleteObject"
        case .getRetention: "s3:GetObjectRetention"
        case .putRetention: "s3:PutObjectRetention"
        }
    }

    var payload: Payload {
        switch self.operation {
        case .put(let payload), .putRetention(let payload): payload
        case .get, .list, .delete, .getRetention: Payload.empty
        }
    }

    var range: Range<UInt64>? {
        guard case .get(let range) = self.operation else { return nil }
        return range
    }

    var transfer: Transfer {
        switch self.operation {
        case .get(let range): Transfer(range: range, replyBytesMax: Self.objectBytesMax)
        case .getRetention: Transfer(replyBytesMax: Self.retentionBytesMax, dropsSurplus: true)
        case .put, .putRetention, .list, .delete: Transfer(body: self.payload.bytes, replyBytesMax: Self.pageBytesMax)
        }
    }

    /// The query in canonical form: encoded, and sorted by name.
    var query: String {
        switch self.operation {
        case .list(let parameters):
            let sorted = parameters.sorted { $0.key < $1.key }
            return sorted.map { "\($0.key)=\(URIEncoding.encode($0.value))" }.joined(separator: "&")
        case .getRetention, .putRetention:
            return "retention="
        case .put, .get, .delete:
            return ""
        }
    }

    /// The headers that depend on the operation, with names in lower case.
    var headers: [String: String] {
        if case .put(let payload) = self.operation {
            var headers = ["content-md5": payload.md5, "content-type": "application/octet-stream"]
            if let kmsKey = self.kmsKey {
                headers["x-amz-server-side-encryption"] = "aws:kms"
                headers["x-amz-server-side-encryption-aws-kms-key-id"] = kmsKey
            }
            return headers
        }
        if case .putRetention(let payload) = self.operation {
            return ["content-md5": payload.md5, "content-type": "application/xml"]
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
