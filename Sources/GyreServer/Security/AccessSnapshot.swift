package import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
package import NIOCore
import Synchronization

/// What came of a login.
package enum LoginResult: Sendable {
    /// The secret is right.
    case user(UserName)
    /// There is no such user, it is disabled, or the secret is wrong; which of these nobody is told.
    case wrong
    /// Too many passwords wait to be checked; the client may try again.
    case busy
}

/// The users as the node knows them, for code outside its loop. Sendable: a lock around a copy.
package final class AccessSnapshot: Sendable {
    private let table = Mutex(AccessTable())
    /// Those of the table's users that somebody has asked for, since rules take a while to compile. Locked before `table`.
    private let allowances = Mutex<[UserName: Allowance]>([:])
    private let checker = PasswordChecker()

    /// The mode of the cluster.
    package var mode: AccessMode { self.table.withLock { $0.mode } }

    /// The mode that applies to a connection.
    package func mode(for requester: Requester) -> AccessMode { self.table.withLock { $0.mode(for: requester.user) } }

    func update(_ table: AccessTable) {
        self.allowances.withLock { allowances in
            self.table.withLock { $0 = table }
            allowances = allowances.filter { $0.value.rights == table.rights(of: $0.key) }
        }
    }

    /// What somebody may do now, whatever the mode is.
    func allowance(of requester: Requester) -> Allowance {
        guard let name = requester.user else { return Allowance(requester) }
        return self.allowances.withLock { allowances in
            if let known = allowances[name] { return known }
            guard let rights = self.table.withLock({ $0.rights(of: name) }) else { return Allowance(requester) }
            let allowance = Allowance(requester, rights)
            allowances[name] = allowance
            return allowance
        }
    }

    /// What becomes of a request; without a `key`, reading and writing are about all keys.
    package func decision(
        for requester: Requester, _ need: AccessNeed, key: ByteBuffer?, isDelete: Bool
    ) -> AccessDecision {
        let mode = self.mode(for: requester)
        guard mode != .off, let reason = self.allowance(of: requester).objection(to: need, key: key, isDelete: isDelete)
        else { return .allowed }
        return mode == .audit ? .allowedButWouldBeDenied(reason) : .denied(reason)
    }

    /// Those keys of a bucket that a listing may show to somebody.
    package func visible(_ keys: [ByteBuffer], in bucket: ByteBuffer, to requester: Requester) -> [ByteBuffer] {
        self.mode(for: requester) == .on ? self.allowance(of: requester).visible(keys, in: bucket) : keys
    }

    /// The name under which a login may be logged; nil for one that is no user's, since it may be a secret in the wrong place.
    package func loggedName(_ user: ByteBuffer) -> UserName? {
        (try? UserName(user)).flatMap { name in self.table.withLock { $0.rights(of: name) } == nil ? nil : name }
    }

    /// Checks a user's secret; `then` is called at once unless a password has to be hashed, and else on another thread.
    package func check(_ user: ByteBuffer, _ secret: ByteBuffer, then: @escaping @Sendable (LoginResult) -> Void) {
        guard let name = try? UserName(user), let rights = self.table.withLock({ $0.rights(of: name) }),
            rights.isEnabled
        else { return then(.wrong) }
        self.checker.check(secret, against: rights.secrets) { verdict in
            switch verdict {
            case .right: then(.user(name))
            case .wrong: then(.wrong)
            case .busy: then(.busy)
            }
        }
    }

    /// What is kept of new secrets.
    func store(_ secrets: [ByteBuffer]) async throws(SecretError) -> [StoredSecret] {
        var stored: [StoredSecret] = []
        for secret in secrets { stored.append(try await self.checker.store(String(buffer: secret))) }
        return stored
    }

    /// Which of the secrets each password matches.
    func match(_ passwords: [ByteBuffer], _ secrets: [StoredSecret]) async throws(SecretError)
        -> [ByteBuffer: [StoredSecret]]
    {
        var matches: [ByteBuffer: [StoredSecret]] = [:]
        for password in passwords {
            for secret in secrets {
                switch await self.checker.check(password, against: [secret]) {
                case .right: matches[password, default: []].append(secret)
                case .wrong: break
                case .busy: throw .busy
                }
            }
        }
        return matches
    }

    /// The same as `check` for callers that can wait.
    package func check(_ user: ByteBuffer, _ secret: ByteBuffer) async -> LoginResult {
        await withCheckedContinuation { continuation in
            self.check(user, secret) { continuation.resume(returning: $0) }
        }
    }
}
