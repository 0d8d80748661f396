import NIOCore
import NIOHTTP1

/// A reply with an error status, and what it means for the operator.
struct ErrorReply {
    private static let quotedBytesMax = 300
    private static let transientCodes: Set<String> = [
        "SlowDown", "RequestTimeout", "InternalError", "ServiceUnavailable", "OperationAborted", "IncompleteBody",
        "BadDigest", "XAmzContentSHA256Mismatch",
    ]
    private static let fullCodes: Set<String> = [
        "QuotaExceeded", "InsufficientCapacity", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded",
    ]

    private let head: HTTPResponseHead
    private let request: S3Request
    private let settings: S3Settings
    /// Nil if the body is not an S3 error document.
    private let document: XMLNode?

    init(_ reply: Reply, to request: S3Request, settings: S3Settings) {
        let root = XMLNode.parse(reply.body)
        self.head = reply.head
        self.request = request
        self.settings = settings
        self.document = root?.name == "Error" ? root : nil
    }

    var failure: RequestFailure {
        if self.isFull {
            return self.explain(.full, "the store is full", "raise the bucket's quota or delete old backups")
        }
        if self.isTransient {
            return self.explain(.unreachable, "the store is unavailable", "check its health and try again later")
        }
        if let failure = self.addressFailure ?? self.credentialFailure { return failure }
        guard self.document != nil else { return .notS3("the reply is not an S3 reply (HTTP \(self.status))") }
        if self.code == "NoSuchKey" {
            return self.explain(
                .notFound, "the object does not exist", "check the URL and the bucket's lifecycle rules")
        }
        if self.code == "InvalidObjectState" {
            return self.explain(.other, "the object is archived", "restore it from its archive storage class first")
        }
        guard self.status == 401 || self.status == 403 else {
            return self.explain(.other, "the store refused the request", "check the store's log and documentation")
        }
        var advice = "check that AWS_ACCESS_KEY_ID has the permission \(self.request.permission)"
        if case .get = self.request.operation {
            advice += "; without s3:ListBucket, a missing object also gives this error"
        }
        return self.explain(.denied, "access is denied", advice)
    }

    private var status: UInt { self.head.status.code }
    private var code: String { self.document?["Code"] ?? "" }
    private var message: String { self.document?["Message"] ?? "" }

    /// Whether the error is `AccessDenied` and its message contains `text`. Garage uses that code for an unknown key, a
    /// wrong secret and a full quota alike.
    private func isDenied(saying text: String) -> Bool {
        self.code == "AccessDenied" && self.message.contains(text)
    }

    private var isFull: Bool {
        self.status == 507 || Self.fullCodes.contains(self.code) || self.isDenied(saying: "quota is reached")
    }

    private var isTransient: Bool {
        let isServerError = (500...599).contains(self.status) && self.status != 501 && self.status != 505
        return isServerError || self.status == 408 || self.status == 429 || Self.transientCodes.contains(self.code)
    }

    /// The failure for a missing bucket, a wrong region or a redirect; nil for other replies. Redirects are not
    /// followed, because the signature is valid for one host and region.
    private var addressFailure: RequestFailure? {
        if self.code == "NoSuchBucket" {
            return self.explain(.settings, "the bucket does not exist", "check its name, or create it")
        }
        let isRedirect = (300...399).contains(self.status)
        let regionCodes = ["AuthorizationHeaderMalformed", "IllegalLocationConstraintException"]
        guard isRedirect || regionCodes.contains(self.code) else { return nil }
        let region = self.quote(self.head.headers.first(name: "x-amz-bucket-region") ?? self.document?["Region"])
        if let region, region != self.settings.region {
            let cause = "the bucket is in region \(region), not \(self.settings.region)"
            return self.explain(.settings, cause, "set AWS_REGION=\(region)")
        }
        if isRedirect {
            return self.explain(.settings, "the store redirected the request", "check AWS_REGION and AWS_ENDPOINT_URL")
        }
        return self.explain(
            .settings, "the store rejected the request's scope", "check AWS_REGION and AWS_ACCESS_KEY_ID")
    }

    private var credentialFailure: RequestFailure? {
        if self.code == "InvalidAccessKeyId" || self.isDenied(saying: "No such key") {
            let advice = "check AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL; a temporary key also needs AWS_SESSION_TOKEN"
            return self.explain(.denied, "the store does not know the access key", advice)
        }
        if self.code == "SignatureDoesNotMatch" || self.isDenied(saying: "Invalid signature") {
            let advice = "check AWS_SECRET_ACCESS_KEY, and that no proxy changes the Host header or the path"
            return self.explain(.denied, "the signature does not match", advice)
        }
        if ["ExpiredToken", "InvalidToken", "TokenRefreshRequired"].contains(self.code) {
            let advice = "renew the temporary credentials, including AWS_SESSION_TOKEN"
            return self.explain(.denied, "the session token is invalid or has expired", advice)
        }
        // Garage has no error code for clock skew, so match its message.
        let isTooOld = self.code == "InvalidRequest" && self.message.contains("Date is too old")
        guard self.code == "RequestTimeTooSkewed" || isTooOld else { return nil }
        let time = self.quote(self.head.headers.first(name: "date")).map { ", which shows \($0)" } ?? ""
        return self.explain(.settings, "this machine's clock differs from the store's\(time)", "synchronize the clock")
    }

    private func explain(_ kind: S3Error.Kind, _ cause: String, _ advice: String) -> RequestFailure {
        var details = "HTTP \(self.status)"
        if let code = self.quote(self.code) { details += " \(code)" }
        if let message = self.quote(self.message) { details += ": \(message)" }
        return RequestFailure(kind: kind, cause: "\(cause) (\(details))", advice: advice)
    }

    /// Makes text from the server safe to print. Returns nil if it is empty or echoes a credential.
    private func quote(_ text: String?) -> String? {
        guard let text, !text.isEmpty, !self.settings.credentials.areEchoed(in: text) else { return nil }
        let space = UInt8(ascii: " ")
        let bytes = text.utf8.prefix(Self.quotedBytesMax).map { $0.isASCIIControl || $0 > 0x7F ? space : $0 }
        return String(decoding: bytes, as: UTF8.self)
    }
}
