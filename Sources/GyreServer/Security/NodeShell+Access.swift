import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
import GyreTLS
import Logging
import NIOCore
import Synchronization

/// The result of the access check for a request.
enum Admission {
    /// The request is passed to the node.
    case taken
    /// The request is refused for this reason.
    case refused(String)
    /// The request is passed to the node once this event is in the audit log. It is refused if the log cannot be
    /// written.
    case recorded(AuditEvent)
}

/// An entry of `ACL LOG`: a request that was denied, or would be if authentication were enforced.
struct Denial {
    /// The maximum number of entries. The oldest are dropped first.
    static let countMax = 128

    let at: Instant
    let isLogin: Bool
    let operation: String
    let user: String
    let address: String
}

/// Where a request came from, for the audit log.
struct AccessOrigin: Sendable {
    /// The name of the listener, such as `gyre` or `resp`.
    let listener: String
    /// The client's address and port.
    let address: String
}

/// Access control (docs/internals/access.md).
extension NodeShell {
    /// Recomputes whether the requests of all connections must be checked before they reach the node.
    func updateWatch() { self.watchesAccess = self.access.mode != .off || self.audit != nil }

    /// Whether the requests of one connection have to be checked. For an anonymous client, with authentication and the
    /// audit log off, this test is the only cost of access control.
    func watches(_ requester: Requester) -> Bool {
        if case .user = requester { true } else { self.watchesAccess }
    }

    /// The mode that applies to a connection.
    func accessMode(for requester: Requester) -> AccessMode { self.access.mode(for: requester.user) }

    /// Checks a request and writes it to the audit log. `then` receives nil if the request may go to the node. It is
    /// called at once, unless the audit log must be synced or the check must look up which lists share a segment.
    func admit(
        _ request: ClientRequest, from access: ConnectionAccess, _ origin: AccessOrigin, timeout: TimeSpan,
        then: @escaping (Failure?) -> Void
    ) {
        func decide(lists: [ObjectName]) {
            switch self.admission(of: request, from: access, origin, lists: lists) {
            case .taken: then(nil)
            case .refused(let reason): then(.denied(reason))
            case .recorded(let event): self.record(event) { reason in then(reason.map { .badRequest($0) }) }
            }
        }
        guard let segment = self.segmentBehindPatterns(request, from: access) else { return decide(lists: []) }
        self.lists(sharing: segment, timeout: timeout) { result in
            switch result {
            case .success(let lists): decide(lists: lists)
            case .failure(let failure): then(failure)
            }
        }
    }

    /// Decides whether a request is allowed. For a read of a segment, `lists` are the long lists that share it.
    func admission(
        of request: ClientRequest, from access: ConnectionAccess, _ origin: AccessOrigin, lists: [ObjectName] = []
    ) -> Admission {
        let answerer = if case .admin(.relay(let node, _)) = request { node } else { self.identity.node }
        let use = self.use(of: request.unrelayed, from: access)
        let mode = use.kind == .secrets && UserExport(self).hasUsers ? .on : self.accessMode(for: access.requester)
        if mode != .off, let reason = self.objection(to: use, from: access), !access.mayRead(allOf: lists) {
            let isRefused = mode == .on
            self.noteDenied(reason, use.name, use.bucket, access, origin, isRefused: isRefused)
            if isRefused { return .refused(reason) }
        }
        guard let audit = self.audit else { return .taken }
        if use.kind.isLoggedFirst { return .recorded(self.event(of: use, at: answerer, access, origin)) }
        if use.kind != .view, let bucket = use.bucket, audit.covers(bucket) {
            var event = self.event(use.kind == .write ? .write : .read, use.name, bucket, access, origin, result: "ok")
            if audit.log.hasKeys, let key = use.key { event.key = AuditText(key, bytesMax: AuditText.keyBytesMax) }
            audit.log.note(event)
        }
        return .taken
    }

    /// The longest question that is decoded for a client that must log in and has not. Decoding occupies the loop.
    private static let anonymousQuestionBytesMax = 1 << 10

    private func use(of request: ClientRequest, from access: ConnectionAccess) -> RequestUse {
        guard case .admin(.inquire(let inquiry)) = request else { return request.use }
        let isAnonymous = self.accessMode(for: access.requester) == .on && access.allowance.objection(to: .login) != nil
        if isAnonymous, inquiry.body.readableBytes > Self.anonymousQuestionBytesMax { return request.use }
        return QuestionTable.question(in: inquiry)?.use ?? request.use
    }

    /// Checks and audits the gets and writes that make up one request. Returns the reason for a refusal, or nil if all
    /// are allowed.
    func refusal(
        ofAnyOf parts: @autoclosure () -> [ClientRequest], from access: ConnectionAccess, _ origin: AccessOrigin
    ) -> String? {
        guard self.watches(access.requester) else { return nil }
        var parts = parts()
        // Logging a part marks it as done, so move a denied part to the front, where it ends the loop at once.
        if self.accessMode(for: access.requester) == .on,
            let denied = parts.first(where: { access.objection(to: $0.use) != nil })
        {
            parts.insert(denied, at: 0)
        }
        for part in parts {
            if case .refused(let reason) = self.admission(of: part, from: access, origin) { return reason }
        }
        return nil
    }

    /// Filters a page of the change feed by the connection's permissions, and writes the remaining keys to the audit
    /// log.
    func delivered(feed response: ClientResponse, to access: ConnectionAccess, _ origin: AccessOrigin) -> ClientResponse
    {
        let page = self.accessSnapshot.readable(inFeed: response, by: access.requester)
        self.audit?.note(feed: page, as: self.event(.read, "watch", nil, access, origin, result: "ok"))
        return page
    }

    /// Returns the reason why the client may not send a request, or nil if it may. The authentication mode is ignored.
    ///
    /// Unless TLS is required, status requests need no login. Nodes query each other's status as clients, and without
    /// TLS any process that reaches the port could pose as a node anyway.
    private func objection(to use: RequestUse, from access: ConnectionAccess) -> String? {
        guard let reason = access.objection(to: use) else { return nil }
        return use.need == .status && self.tls?.mode != .require ? nil : reason
    }

    /// Records a request that was or would be denied, in the log and the audit log.
    func noteDenied(
        _ reason: String, _ operation: String, _ bucket: ByteBuffer?, _ access: ConnectionAccess,
        _ origin: AccessOrigin,
        isRefused: Bool
    ) {
        self.counters.denied += 1
        self.keep(
            Denial(
                at: self.now.instant, isLogin: false, operation: operation,
                user: access.requester.user?.description ?? "", address: origin.address))
        let text = isRefused ? "request denied" : "request would be denied if authentication were required"
        self.notice("\(text)", ["operation": "\(operation)", "reason": "\(reason)", "remote": "\(origin.address)"])
        self.audit?.log.note(
            self.event(.denied, operation, bucket, access, origin, result: isRefused ? "denied" : "would_be_denied"))
    }

    private func keep(_ denial: Denial) {
        if self.denials.count >= Denial.countMax { self.denials.removeFirst() }
        self.denials.append(denial)
        self.counters.denialsLogged += 1
    }

    /// Builds the audit event for one operation of a client.
    func event(
        _ category: AuditEvent.Category, _ operation: String, _ bucket: ByteBuffer?, _ access: ConnectionAccess,
        _ origin: AccessOrigin, result: String
    ) -> AuditEvent {
        AuditEvent(
            category, user: access.requester.user.map { AuditText($0.bytes) }, address: origin.address,
            listener: origin.listener, operation: operation, bucket: bucket.map { AuditText($0) }, result: result,
            isFromOwner: access.requester == .owner)
    }

    /// Builds the audit event for an administrative command that `answerer` runs.
    func event(of use: RequestUse, at answerer: NodeID, _ access: ConnectionAccess, _ origin: AccessOrigin)
        -> AuditEvent
    {
        func name(of node: NodeID) -> AuditText { AuditText(self.member(node)?.name ?? "\(node)") }
        var event = self.event(.admin, use.name, use.bucket, access, origin, result: "ok")
        switch use.subject {
        case .user(let user): event.subject = AuditText(user.bytes)
        case .region(let region): event.subject = AuditText(region)
        case .member(let node): event.subject = name(of: node)
        case .answerer: event.subject = name(of: answerer)
        case nil: break
        }
        event.change = use.change.map { AuditText($0, bytesMax: AuditText.keyBytesMax) }
        return event
    }

    /// Rechecks all connections after a change of the users or the mode, and closes those whose user may no longer
    /// connect.
    func refreshAccess() {
        self.access = self.accessTable
        self.accessSnapshot.update(self.access)
        self.accessSnapshot.recentRemovals.withLock { $0.advance(to: self.access, at: self.now.instant) }
        self.updateWatch()
        self.noteRemovedNodes()
        for caller in self.connections.all {
            switch caller {
            case .native(let connection): if !connection.refreshAccess() { connection.close() }
            case .resp(let connection): if !connection.access.refresh(self.accessSnapshot) { connection.close() }
            case .local, .calls: break
            }
        }
    }

    /// Checks a secret. `then` is called on the loop, at once unless a password has to be hashed.
    func logIn(
        _ user: ByteBuffer, _ secret: ByteBuffer, _ origin: AccessOrigin, then: @escaping (LoginResult) -> Void
    ) {
        let bound = NIOLoopBound((shell: self, then: then), eventLoop: self.loop)
        let loop = self.loop
        self.accessSnapshot.check(user, secret) { result in
            let finish: @Sendable () -> Void = {
                let (shell, then) = bound.value
                shell.noteLogin(user, result, origin)
                then(result)
            }
            if loop.inEventLoop { finish() } else { loop.execute(finish) }
        }
    }

    private func noteLogin(_ user: ByteBuffer, _ result: LoginResult, _ origin: AccessOrigin) {
        let name = self.accessSnapshot.loggedName(user)
        let word: String
        switch result {
        case .user: word = "ok"
        case .wrong:
            word = "wrong"
            self.counters.loginsFailed += 1
            let reason = name == nil ? "unknown user" : "the secret is wrong or the user is disabled"
            var metadata: Logger.Metadata = ["remote": "\(origin.address)", "reason": "\(reason)"]
            metadata["user"] = name.map { "\($0)" }
            self.notice("authentication failed", metadata)
            self.keep(
                Denial(
                    at: self.now.instant, isLogin: true, operation: "AUTH",
                    user: name?.description ?? "", address: origin.address))
        case .busy: word = "busy"
        }
        self.audit?.log.note(
            AuditEvent(
                .auth, user: name.map { AuditText($0.bytes) }, address: origin.address, listener: origin.listener,
                operation: "login",
                result: word))
    }
}
