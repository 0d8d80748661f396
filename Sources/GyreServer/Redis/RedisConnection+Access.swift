import GyreBase
import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
import Logging
import NIOCore

/// Authentication and authorization of Redis clients.
extension RedisConnection {
    /// The client's listener and address, for logging.
    var origin: AccessOrigin { AccessOrigin(listener: "resp", address: self.remote) }

    /// The error reply if the command is denied, or nil if it is allowed. It also logs the command if required.
    func refusal(of command: Command, _ arguments: Arguments) -> Reply? {
        let database = self.client.state.queue?.bucket ?? self.client.state.bucket
        if self.shell.audit == nil {
            let needs = command.needs(arguments, database: database)
            if needs.count == 1, self.access.allows(needs[0]) { return nil }
        }
        return self.shell.refusal(of: command, arguments, in: database, from: self.access, self.origin)
    }

    func audit(flushOf buckets: [ByteBuffer], then: @escaping (String?) -> Void) {
        let operation = buckets.count == 1 ? "flushdb" : "flushall"
        let bucket = buckets.count == 1 ? buckets[0] : nil
        let scope = bucket.map(BucketScope.text) ?? "all databases"
        self.shell.log.notice(
            "a client requested \(operation.uppercased())",
            metadata: self.access.requester.user.map {
                ["bucket": "\(scope)", "remote": "\(self.remote)", "user": "\($0.description)"]
            } ?? ["bucket": "\(scope)", "remote": "\(self.remote)"])
        self.shell.record(
            self.shell.event(.admin, operation, bucket, self.access, self.origin, result: "ok"), then: then)
    }

    // MARK: - Login

    /// Switches the connection to the identity `requester`.
    func become(_ requester: Requester) {
        self.access.become(requester, self.shell.accessSnapshot)
        // The closures capture copies, because pending work may outlive the connection or the current login.
        let (shell, address) = (self.shell, self.context?.remoteAddress)
        self.client.user = User(
            requester.user,
            rights: { [unowned shell] in
                shell.accessMode(for: requester) == .on ? shell.accessSnapshot.allowance(of: requester) : nil
            },
            note: { [unowned shell] command, arguments, database in
                guard shell.watches(requester) else { return }
                var access = ConnectionAccess()
                access.become(requester, shell.accessSnapshot)
                let origin = AccessOrigin(listener: "resp", address: address?.text ?? "unknown")
                _ = shell.refusal(of: command, arguments, in: database, from: access, origin)
            })
    }

    /// Checks a secret and replies asynchronously. Later commands in the pipeline wait for the result.
    func logIn(_ login: Login) {
        let done = self.client.replyLater(version: login.version, pausesClient: true)
        let bound = NIOLoopBound((connection: self, done: done, login: login), eventLoop: self.shell.loop)
        self.shell.logIn(login.user, login.secret, self.origin) { result in
            let (connection, done, login) = bound.value
            done(connection.answer(to: login, result))
        }
    }

    private func answer(to login: Login, _ result: LoginResult) -> Reply {
        switch result {
        case .user(let name): self.become(.user(name))
        case .busy: return .error("ERR too many authentication attempts are in progress; try again")
        case .wrong:
            // While authentication is not required, the Redis `default` user needs no password unless it has been
            // created.
            guard self.shell.access.mode != .on, login.user == Login.standardUser, !self.shell.hasStandardUser else {
                return .error("WRONGPASS invalid username-password pair or user is disabled.")
            }
            self.become(self.certified)
        }
        guard let version = login.version else { return .ok }
        return self.client.state.welcome(version, login.name)
    }
}

extension NodeShell {
    /// Whether the Redis user `default` has been created.
    var hasStandardUser: Bool {
        (try? UserName(Login.standardUser)).map { self.access.rights(of: $0) != nil } ?? false
    }

    /// The error reply if the command is denied, or nil if it is allowed. Both outcomes are logged if required.
    fileprivate func refusal(
        of command: Command, _ arguments: Arguments, in database: ByteBuffer, from access: ConnectionAccess,
        _ origin: @autoclosure () -> AccessOrigin
    ) -> Reply? {
        let mode = self.accessMode(for: access.requester)
        if mode != .off, let (reason, bucket) = access.allowance.objection(to: command, arguments, in: database) {
            self.noteDenied(reason, command.name, bucket, access, origin(), isRefused: mode == .on)
            if mode == .on { return access.allowance.refusal(reason) }
        }
        if command.name == "monitor" {
            self.audit?.log.note(self.event(.admin, command.name, nil, access, origin(), result: "ok"))
        }
        guard let audit = self.audit, let permissions = command.permissions(for: arguments), !command.isFlush else {
            return nil
        }
        for bucket in command.needs(arguments, database: database).compactMap(\.bucket) where audit.covers(bucket) {
            var event = self.event(
                permissions.contains(.write) ? .write : .read, command.name, bucket, access, origin(), result: "ok")
            let places = audit.log.hasKeys ? command.places(arguments, database: database) : []
            if places.isEmpty { audit.log.note(event) }
            for place in places where place.bucket == bucket {
                event.key = AuditText(place.key, bytesMax: AuditText.keyBytesMax)
                audit.log.note(event)
            }
        }
        return nil
    }
}
