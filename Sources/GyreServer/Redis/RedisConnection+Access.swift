import GyreBase
import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
import NIOCore

/// Who asks, and what it may do.
extension RedisConnection {
    /// What is known of the client where something is logged.
    var origin: AccessOrigin { AccessOrigin(listener: "resp", address: self.remote) }

    /// Why a command is refused; nil if it is not. Notes it where that is wanted.
    func refusal(of command: Command, _ arguments: Arguments) -> Reply? {
        let needs = command.needs(arguments, database: self.client.state.queue?.bucket ?? self.client.state.bucket)
        if self.shell.audit == nil, needs.count == 1, self.access.allows(needs[0]) { return nil }
        for need in needs where self.shell.access.mode != .off {
            guard let reason = self.access.objection(to: need) else { continue }
            let isRefused = self.shell.access.mode == .on
            self.shell.noteDenied(
                reason, command.name, need.bucket, self.access, self.origin, isRefused: isRefused)
            guard isRefused else { break }
            return .error(self.access.requester == .unknown ? "NOAUTH Authentication required." : "NOPERM \(reason)")
        }
        for need in needs { self.noteUse(of: command, arguments, need) }
        return nil
    }

    /// Has a read or write in the audit log, where its bucket is.
    private func noteUse(of command: Command, _ arguments: Arguments, _ need: AccessNeed) {
        guard let audit = self.shell.audit, let bucket = need.bucket, audit.covers(bucket),
            let permissions = command.permissions, !command.isFlush
        else { return }
        var event = self.shell.event(
            permissions.contains(.write) ? .write : .read, command.name, bucket, self.access, self.origin,
            result: "ok")
        if audit.log.hasKeys, let key = command.keys(in: arguments).first {
            event.key = AuditText(key, bytesMax: AuditText.keyBytesMax)
        }
        audit.log.note(event)
    }

    func audit(flushOf buckets: [ByteBuffer], then: @escaping (String?) -> Void) {
        guard self.shell.audit != nil else { return then(nil) }
        let operation = buckets.count == 1 ? "flushdb" : "flushall"
        let bucket = buckets.count == 1 ? buckets[0] : nil
        self.shell.record(
            self.shell.event(.admin, operation, bucket, self.access, self.origin, result: "ok"), then: then)
    }

    // MARK: - Login

    /// Asks as somebody else from now on.
    func become(_ requester: Requester) {
        self.access.become(requester, self.shell.access)
        self.client.user = User(requester.user) { [unowned shell = self.shell] in
            guard shell.access.mode == .on, requester != .owner else { return nil }
            var access = ConnectionAccess()
            access.become(requester, shell.access)
            return access
        }
    }

    /// Checks a secret, and answers when that is done; what comes behind it in the pipeline waits.
    func logIn(_ login: Login) {
        let done = self.client.replyLater(version: login.version, holdsUp: true)
        let bound = NIOLoopBound((connection: self, done: done, login: login), eventLoop: self.shell.loop)
        self.shell.logIn(login.user, login.secret, self.origin) { result in
            let (connection, done, login) = bound.value
            done(connection.answer(to: login, result))
        }
    }

    private func answer(to login: Login, _ result: LoginResult) -> Reply {
        switch result {
        case .user(let name): self.become(.user(name))
        case .busy: return .error("ERR too many passwords wait to be checked; try again")
        case .wrong:
            // As long as nobody has to log in, the user that every client of Redis takes for granted needs no password.
            guard self.shell.access.mode != .on, login.user == Login.standardUser, !self.hasStandardUser else {
                return .error("WRONGPASS invalid username-password pair or user is disabled.")
            }
        }
        guard let version = login.version else { return .ok }
        return self.client.state.welcome(version, login.name)
    }

    private var hasStandardUser: Bool {
        (try? UserName(Login.standardUser)).map { self.shell.access.rights(of: $0) != nil } ?? false
    }
}

extension AccessNeed {
    /// The bucket that it is about, if it is about one.
    var bucket: ByteBuffer? { if case .bucket(_, let bucket) = self { bucket } else { nil } }
}

extension ConnectionAccess: Rights {
    var isAdmin: Bool { self.objection(to: .everywhere(.admin)) == nil }

    func refusal(of command: Command, _ arguments: Arguments, in database: ByteBuffer) -> Reply? {
        command.needs(arguments, database: database).lazy.compactMap(self.objection).first.map { .error("NOPERM \($0)") }
    }

    func sees(_ name: ObjectName) -> Bool { true }
    func hears(_ message: ByteBuffer, on channel: ByteBuffer) -> Bool { true }
}
