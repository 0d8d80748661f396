import FoundationEssentials
import GyreAdmin
import GyreBase
import GyreMessages
import GyreSecurity
import GyreServer
import GyreTLS
import HTTPTypes
import HummingbirdCore
import NIOCore

/// Authenticates and authorizes requests, and records them in the audit log if configured. Sendable.
struct HTTPAccess: Sendable {
    let server: GyreServer
    let gate: ConnectionGate

    /// Authorizes a request and returns its sender. The sender is `.unknown` for a request that needs no permission.
    /// - Throws: 401 if authentication is required, 403 if permission is denied, or 503 if too many password checks are
    ///   pending or the audit log cannot be written.
    func check(_ use: HTTPUse, _ request: Request, _ channel: any Channel) async throws(Refusal) -> Requester {
        guard self.server.tls?.stillTrusts(self.gate.security(of: channel)) ?? true else {
            channel.close(promise: nil)
            throw Self.unauthorized("the CA that issued the client certificate is no longer trusted")
        }
        guard use.need != .nothing else { return .unknown }
        let requester = try await self.requester(request, channel)
        try self.authorize(use, isDelete: request.method == .delete, for: requester, channel)
        guard use.isChange, let audit = self.server.audit else { return requester }
        do throws(AuditError) {
            try await audit.log.record(self.event(.admin, use, requester, channel, result: "ok"))
        } catch {
            throw Refusal(
                .serviceUnavailable, "failed",
                "the request was not executed because the audit log cannot be written: \(error)")
        }
        return requester
    }

    /// Authorizes a request, or one operation of a batch, and notes a read or write in the audit log.
    func authorize(_ use: HTTPUse, isDelete: Bool, for requester: Requester, _ channel: any Channel) throws(Refusal) {
        switch self.server.access.decision(for: requester, use.need, key: use.key, isDelete: isDelete) {
        case .allowed: break
        case .denied(let reason):
            self.note(.denied, use, requester, channel, result: "denied")
            throw requester == .unknown ? Self.unauthorized(reason) : Refusal(Failure.denied(reason))
        case .allowedButWouldBeDenied: self.note(.denied, use, requester, channel, result: "would_be_denied")
        }
        guard !use.isChange, let category = use.category, let bucket = use.bucket,
            self.server.audit?.covers(bucket) ?? false
        else { return }
        self.note(category, use, requester, channel, result: "ok")
    }

    // MARK: - The change feed

    /// Authorizes one request of a running feed, because the user's permissions can be revoked while it streams.
    /// - Returns: The reason for denial, or nil if the request is allowed.
    func refusal(ofFeed request: ClientRequest, by requester: Requester, _ channel: any Channel) -> String? {
        let use = HTTPUse(request.accessNeed, "watch", key: request.name?.key)
        guard
            case .denied(let reason) = self.server.access.decision(
                for: requester, use.need, key: use.key, isDelete: false)
        else { return nil }
        self.note(.denied, use, requester, channel, result: "denied")
        return reason
    }

    /// Filters a page of the change feed by the user's permissions, and records its keys in the audit log. Other
    /// responses are returned unchanged.
    func delivered(feed response: ClientResponse, to requester: Requester, _ channel: any Channel) -> ClientResponse {
        let page = self.server.access.readable(inFeed: response, by: requester)
        self.server.audit?.note(
            feed: page, as: self.event(.read, HTTPUse(.login, "watch"), requester, channel, result: "ok"))
        return page
    }

    // MARK: - Authentication

    private func requester(_ request: Request, _ channel: any Channel) async throws(Refusal) -> Requester {
        guard let header = request.headers[.authorization] else { return self.gate.certified(channel, self.server.tls) }
        guard let (user, secret) = Self.credentials(header) else {
            // If access control is off, ignore an unsupported `Authorization` header, because a proxy may have added
            // it.
            if self.server.access.mode == .off { return self.gate.certified(channel, self.server.tls) }
            throw Self.unauthorized("the Authorization header must use the Basic scheme, with a user name and password")
        }
        let result = await self.server.access.check(user, secret)
        let word: String
        defer {
            if word != "ok" || self.gate.isFirstLogin(of: user, channel) { self.noteLogin(user, word, channel) }
        }
        switch result {
        case .user(let name):
            word = "ok"
            return .user(name)
        case .busy:
            word = "busy"
            throw Refusal(Failure.overloaded)
        case .wrong:
            word = "wrong"
            // While logins are optional, an unknown user name is ignored. A wrong secret for an existing user is still
            // refused, because the client would otherwise escape that user's restrictions.
            let claimed = self.server.access.loggedName(user).map(Requester.user) ?? .unknown
            if self.server.access.mode(for: claimed) != .on { return self.gate.certified(channel, self.server.tls) }
            throw Self.unauthorized("authentication failed: wrong user name or password, or the user is disabled")
        }
    }

    /// Parses an `Authorization` header: `Basic`, followed by `user:secret` in Base64 (RFC 7617).
    static func credentials(_ header: String) -> (user: ByteBuffer, secret: ByteBuffer)? {
        let words = header.split(separator: " ", omittingEmptySubsequences: true)
        guard words.count == 2, words[0].lowercased() == "basic", let bytes = Data(base64Encoded: String(words[1])),
            let colon = bytes.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        return (ByteBuffer(bytes: bytes[..<colon]), ByteBuffer(bytes: bytes[(colon + 1)...]))
    }

    private static func unauthorized(_ message: String) -> Refusal {
        var refusal = Refusal(
            .unauthorized, "denied", message, try: "send a user name and password: curl -u NAME https://…")
        refusal.answer.fields[.wwwAuthenticate] = "Basic realm=\"gyre\", charset=\"UTF-8\""
        return refusal
    }

    // MARK: - The audit log

    private func noteLogin(_ user: ByteBuffer, _ result: String, _ channel: any Channel) {
        self.server.audit?.log.note(
            AuditEvent(
                .auth, user: self.server.access.loggedName(user).map { AuditText($0.bytes) },
                address: Self.address(channel), listener: "http", operation: "login",
                result: result))
    }

    private func note(
        _ category: AuditEvent.Category, _ use: HTTPUse, _ requester: Requester, _ channel: any Channel, result: String
    ) {
        self.server.audit?.log.note(self.event(category, use, requester, channel, result: result))
    }

    private func event(
        _ category: AuditEvent.Category, _ use: HTTPUse, _ requester: Requester, _ channel: any Channel, result: String
    ) -> AuditEvent {
        let hasKeys = self.server.audit?.log.hasKeys ?? false
        return AuditEvent(
            category, user: requester.user.map { AuditText($0.bytes) }, address: Self.address(channel),
            listener: "http",
            operation: use.name, bucket: use.bucket.map { AuditText($0) },
            key: hasKeys ? use.key.map { AuditText($0, bytesMax: AuditText.keyBytesMax) } : nil, result: result)
    }

    private static func address(_ channel: any Channel) -> String { channel.remoteAddress?.text ?? "unknown" }
}

/// Describes an HTTP request for authorization and auditing.
struct HTTPUse: Equatable {
    /// The permission that the request requires.
    let need: AccessNeed
    /// The name of the operation in the audit log.
    let name: String
    /// Whether the request must be recorded in the audit log before it is executed.
    var isChange = false
    var key: ByteBuffer?

    /// The bucket that the request accesses.
    var bucket: ByteBuffer? { if case .bucket(_, let bucket) = self.need { bucket } else { nil } }

    /// The audit category, which applies if reads and writes are logged.
    var category: AuditEvent.Category? {
        guard case .bucket(let permissions, _) = self.need else { return nil }
        return permissions.contains(.write) ? .write : .read
    }

    init(_ need: AccessNeed, _ name: String, isChange: Bool = false, key: ByteBuffer? = nil) {
        self.need = need
        self.name = name
        self.isChange = isChange
        self.key = key
    }

    /// Classifies a request by route and method. `listsKeys` is true if a request to the legacy bucket path asks for
    /// the keys. The switch is exhaustive, so that a new route cannot be forgotten.
    init(_ route: Route, _ method: HTTPRequest.Method, listsKeys: Bool, returnsBody: Bool = false) {
        let isRead = method == .get || method == .head
        let showsAfterPut = returnsBody && (method == .put || method == .post)
        switch route {
        // The response can contain values from other clients, so read permission is required too.
        case .object(let name) where showsAfterPut, .typed(let name, _) where showsAfterPut:
            self.init(.bucket([.read, .write], name.bucket), "put", key: name.key)
        case .newTyped(let bucket, _): self.init(.bucket(.write, bucket.bytes), "put")
        case .typeProperties: self.init(.login, "bucket show")
        case .object(let name), .typed(let name, _):
            self.init(
                .bucket(isRead ? .read : .write, name.bucket), isRead ? "get" : method == .delete ? "delete" : "put",
                key: name.key)
        case .keys(let bucket): self.init(.bucket(isRead ? .list : .write, bucket.bytes), isRead ? "list" : "put")
        case .query(let bucket): self.init(.bucket([.read, .list], bucket.bytes), "query")
        case .riakIndex(let path): self.init(.bucket([.read, .list], path.bucket.bytes), "query")
        // Each operation of a batch is authorized separately.
        case .batch: self.init(.login, "batch")
        case .buckets: self.init(.everywhere(.list), "bucket list")
        case .properties(let bucket): self.init(bucket, isRead)
        case .oldBucket(let bucket):
            if method == .post {
                self.init(.bucket(.write, bucket.bytes), "put")
            } else if isRead, listsKeys {
                self.init(.bucket(.list, bucket.bytes), "list")
            } else {
                self.init(bucket, isRead)
            }
        case .explain(let name): self.init(.bucket(.read, name.bucket), "explain", key: name.key)
        // A login suffices for these two routes, because their responses omit what the user may not see.
        case .me: self.init(.login, "status")
        case .bucketPage: self.init(.login, "bucket list")
        case .keyPage(let bucket): self.init(.bucket(.list, bucket.bytes), "list")
        case .keyDocument(let name): self.init(.bucket(.read, name.bucket), "get", key: name.key)
        case .changes(let bucket): self.init(bucket.map { .bucket(.list, $0.bytes) } ?? .everywhere(.list), "watch")
        case .panel(let panel): self.init(panel.use.need, panel.use.name)
        case .repairProgress:
            self.init(.everywhere(.admin), isRead ? "repair progress" : "repair cancel", isChange: !isRead)
        case .fixed(let fixed):
            switch fixed {
            // Load balancers and supervisors use these paths, which reveal only whether the node is up.
            case .ping, .healthz, .readyz: self.init(.nothing, "health")
            case .page, .stats, .metrics, .status, .ring, .openAPI: self.init(.login, "status")
            case .repair: self.init(.everywhere(.admin), "repair", isChange: true)
            }
        }
    }

    private init(_ bucket: BucketName, _ isRead: Bool) {
        if isRead {
            self.init(.login, "bucket show")
        } else {
            self.init(.bucket(.admin, bucket.bytes), "bucket set", isChange: true)
        }
    }
}
