import NIOCore
import NIOHTTP1

/// A reply with an error status or an error document, and what it means for the operator.
struct ErrorReply {
    private static let tokenCodes = ["ExpiredToken", "ExpiredTokenException", "InvalidToken", "TokenRefreshRequired"]
    private static let noRetentionCodes = [
        "NoSuchObjectLockConfiguration", "ObjectLockConfigurationNotFoundError", "InvalidBucketObjectLockConfiguration",
        "NotImplemented",
    ]
    private static let fullCodes: Set<String> = [
        "QuotaExceeded", "InsufficientCapacity", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded",
    ]

    private let head: HTTPResponseHead
    private let request: S3Request
    private let settings: S3Settings
    private let credentials: Credentials
    /// Nil if the body is not an S3 error document.
    private let document: XMLNode?

    init(_ reply: Reply, to request: S3Request, settings: S3Settings, credentials: Credentials) {
        let root = reply.document
        self.head = reply.head
        self.request = request
        self.settings = settings
        self.credentials = credentials
        self.document = root?.name == "Error" ? root : nil
    }

    var failure: RequestFailure {
        var failure = self.diagnosis
        // Some stores forget a temporary key when it expires.
        failure.needsNewCredentials = Self.tokenCodes.contains(self.code) || self.code == "InvalidAccessKeyId"
        return failure
    }

    /// Whether this is how a store answers GetObjectRetention if the object has no retention, the bucket has no Object
    /// Lock, or the store does not implement the call.
    var meansNoRetention: Bool {
        guard case .getRetention = self.request.operation, self.status >= 400 else { return false }
        if self.status == 405 || self.status == 501 || Self.noRetentionCodes.contains(self.code) { return true }
        return self.code == "InvalidRequest" && (self.message.isEmpty || self.message.lowercased().contains("lock"))
    }

    private var diagnosis: RequestFailure {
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
            return self.explain(.archived, "the object is archived", "restore it from its archive storage class first")
        }
        if self.code.hasPrefix("KMS.") {
            let advice = "check that the KMS key exists, is enabled, and is in the bucket's region"
            return self.explain(.settings, "the store cannot use the KMS key", advice)
        }
        guard self.status == 401 || self.status == 403 else {
            return self.explain(.other, "the store refused the request", "check the store's log and documentation")
        }
        return self.explain(.denied, "access is denied", self.permissionAdvice)
    }

    /// The name of the source of the credentials, or nil if they are in the environment.
    private var sourceName: String? {
        let source = self.settings.credentials.source
        return source is StaticKeys ? nil : source.name
    }

    private var permissionAdvice: String {
        let holder = self.sourceName.map { "the key from \($0)" } ?? "AWS_ACCESS_KEY_ID"
        let advice = "check that \(holder) has the permission \(self.request.permission)"
        switch self.request.operation {
        case .get where self.message.contains("kms:"):
            return advice + ", and kms:Decrypt for the object's KMS key"
        case .get:
            return advice + "; without s3:ListBucket, a missing object also gives this error"
        case .put where self.request.kmsKey == nil:
            return advice + "; if the bucket's policy requires encryption with a KMS key, pass --s3-kms-key"
        case .put:
            return advice + " and kms:GenerateDataKey, and that the bucket's policy accepts this KMS key"
        case .list, .delete, .getRetention, .putRetention:
            return advice
        }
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

    /// An error document with a success status counts as a server error, whatever its code.
    private var isTransient: Bool {
        (200...299).contains(self.status) || RetryRule.isTransient(status: self.status, code: self.code)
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

    private var sourceAdvice: String? {
        self.sourceName.map { "check that the credentials from \($0) are current and are meant for this store" }
    }

    private var credentialFailure: RequestFailure? {
        if self.code == "InvalidAccessKeyId" || self.isDenied(saying: "No such key") {
            let advice = "check AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL; a temporary key also needs AWS_SESSION_TOKEN"
            return self.explain(.denied, "the store does not know the access key", self.sourceAdvice ?? advice)
        }
        if self.code == "SignatureDoesNotMatch" || self.isDenied(saying: "Invalid signature") {
            let advice = "check AWS_SECRET_ACCESS_KEY, and that no proxy changes the Host header or the path"
            return self.explain(.denied, "the signature does not match", self.sourceAdvice ?? advice)
        }
        if Self.tokenCodes.contains(self.code) {
            let advice = "renew the temporary credentials, including AWS_SESSION_TOKEN"
            return self.explain(.denied, "the session token is invalid or has expired", self.sourceAdvice ?? advice)
        }
        // Garage has no error code for clock skew, so match its message.
        let isTooOld = self.code == "InvalidRequest" && self.message.contains("Date is too old")
        guard self.code == "RequestTimeTooSkewed" || isTooOld else { return nil }
        let time = self.quote(self.head.headers.first(name: "date")).map { ", which shows \($0)" } ?? ""
        return self.explain(.settings, "this machine's clock differs from the store's\(time)", "synchronize the clock")
    }

    private func explain(_ kind: S3Error.Kind, _ cause: String, _ advice: String) -> RequestFailure {
        let details = ServerText.details(
            status: self.status, code: self.code, message: self.message, hiding: self.credentials.secrets)
        return RequestFailure(kind: kind, cause: "\(cause) (\(details))", advice: advice)
    }

    private func quote(_ text: String?) -> String? { ServerText.quote(text, hiding: self.credentials.secrets) }
}
