import GyreBase
import GyreMessages
import GyreNode
import GyreSecurity
import GyreWire
import NIOCore

/// Who asks, and what it may do.
extension RespConnection {
    /// What is known of the client where something is logged.
    var origin: AccessOrigin { AccessOrigin(listener: "resp", address: self.remote) }

    /// Why the command that the parser holds is refused; nil if it is not. Notes it where that is wanted.
    func refusal(of command: RespCommand) -> RespAnswer? {
        let database = self.session.queue?.bucket ?? self.session.bucket
        let need = command.need(self.parser, database: database)
        let others = command.needsElsewhere(self.parser, database: database)
        if self.shell.audit == nil, others.isEmpty, self.access.allows(need) { return nil }
        let needs = [need] + others
        for need in needs where self.shell.access.mode != .off {
            guard let reason = self.access.objection(to: need) else { continue }
            let isRefused = self.shell.access.mode == .on
            self.shell.noteDenied(
                reason, command.rawValue, need.bucket, self.access, self.origin, isRefused: isRefused)
            guard isRefused else { break }
            return .error(self.access.requester == .unknown ? "NOAUTH Authentication required." : "NOPERM \(reason)")
        }
        for need in needs { self.noteUse(of: command, need) }
        return nil
    }

    /// Has a read or write in the audit log, where its bucket is.
    private func noteUse(of command: RespCommand, _ need: AccessNeed) {
        guard let audit = self.shell.audit, let bucket = need.bucket, audit.covers(bucket),
            let permissions = command.permissions, command != .flushdb, command != .flushall
        else { return }
        var event = self.shell.event(
            permissions.contains(.write) ? .write : .read, command.rawValue, bucket, self.access, self.origin,
            result: "ok")
        let place = command.firstKey
        if audit.log.hasKeys, place > 0, place < self.parser.count {
            event.key = AuditText(self.parser.argument(place), bytesMax: AuditText.keyBytesMax)
        }
        audit.log.note(event)
    }

    /// Deletes what databases hold, once that is in the audit log.
    func flush(_ buckets: [ByteBuffer], then: @escaping (String?) -> Void) {
        guard self.shell.audit != nil else { return then(nil) }
        let operation = buckets.count == 1 ? RespCommand.flushdb : .flushall
        let bucket = buckets.count == 1 ? buckets[0] : nil
        self.shell.record(
            self.shell.event(.admin, operation.rawValue, bucket, self.access, self.origin, result: "ok"), then: then)
    }

    // MARK: - Login

    /// Checks a secret, and answers when that is done; what comes behind it in the pipeline waits.
    func logIn(_ login: RespLogin) {
        self.isHeldUp = true
        let number = self.reserve(version: login.version ?? self.session.version)
        let bound = NIOLoopBound(self, eventLoop: self.shell.loop)
        self.shell.logIn(login.user, login.secret, self.origin) { result in
            let connection = bound.value
            connection.isHeldUp = false
            connection.complete(number, .done(connection.answer(to: login, result)))
            connection.resumeReading()
        }
    }

    private func answer(to login: RespLogin, _ result: LoginResult) -> RespAnswer {
        switch result {
        case .user(let name): self.access.become(.user(name), self.shell.access)
        case .busy: return .error("ERR too many passwords wait to be checked; try again")
        case .wrong:
            // As long as nobody has to log in, the user that every client of Redis takes for granted needs no password.
            guard self.shell.access.mode != .on, login.user == RespLogin.standardUser, !self.hasStandardUser else {
                return .error("WRONGPASS invalid username-password pair or user is disabled.")
            }
        }
        guard let version = login.version else { return .simple("OK") }
        return self.session.welcome(version, login.name)
    }

    private var hasStandardUser: Bool {
        (try? UserName(RespLogin.standardUser)).map { self.shell.access.rights(of: $0) != nil } ?? false
    }
}

/// A name and a secret, with what `HELLO` chooses beside them.
struct RespLogin {
    /// Whom `AUTH` with a password alone means.
    static let standardUser = ByteBuffer(string: "default")

    let user: ByteBuffer
    let secret: ByteBuffer
    /// The version that is spoken afterwards; nil for `AUTH`.
    var version: RespVersion?
    var name: ByteBuffer?
}

extension AccessNeed {
    /// The bucket that it is about, if it is about one.
    var bucket: ByteBuffer? { if case .bucket(_, let bucket) = self { bucket } else { nil } }
}
