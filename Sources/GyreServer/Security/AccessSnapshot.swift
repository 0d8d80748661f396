package import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
package import NIOCore
import Synchronization

/// The result of a login attempt.
package enum LoginResult: Sendable {
    /// The secret is right.
    case user(UserName)
    /// The user is unknown or disabled, or the secret is wrong. The client is not told which.
    case wrong
    /// Too many passwords wait to be checked; the client may try again.
    case busy
}

/// A copy of the node's users, for code outside its loop. Sendable: locks protect the state.
package final class AccessSnapshot: Sendable {
    private let table = Mutex(AccessTable())
    /// Caches each user's compiled permissions, because rules are slow to compile. Lock this before `table`.
    private let allowances = Mutex<[UserName: Allowance]>([:])
    private let checker = PasswordChecker()
    /// Lets this node answer an `ACL` command that another node has already run.
    let recentRemovals = Mutex(RecentRemovals())

    /// The cluster's authentication mode.
    package var mode: AccessMode { self.table.withLock { $0.mode } }

    /// The mode that applies to a connection.
    package func mode(for requester: Requester) -> AccessMode { self.table.withLock { $0.mode(for: requester.user) } }

    func update(_ table: AccessTable) {
        self.allowances.withLock { allowances in
            self.table.withLock { $0 = table }
            allowances = allowances.filter { $0.value.rights == table.rights(of: $0.key) }
        }
    }

    /// The current permissions of `requester`, regardless of the authentication mode.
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

    /// Decides whether a request is allowed. Without a `key`, a read or write requires permission for all keys.
    package func decision(
        for requester: Requester, _ need: AccessNeed, key: ByteBuffer?, isDelete: Bool
    ) -> AccessDecision {
        let mode = self.mode(for: requester)
        guard mode != .off, let reason = self.allowance(of: requester).objection(to: need, key: key, isDelete: isDelete)
        else { return .allowed }
        return mode == .audit ? .allowedButWouldBeDenied(reason) : .denied(reason)
    }

    /// Filters the keys of a listing down to those that `requester` may see.
    package func visible(_ keys: [ByteBuffer], in bucket: ByteBuffer, to requester: Requester) -> [ByteBuffer] {
        self.mode(for: requester) == .on ? self.allowance(of: requester).visible(keys, in: bucket) : keys
    }

    /// The user name to log for a login. Nil for an unknown name, which may be a secret typed in the wrong field.
    package func loggedName(_ user: ByteBuffer) -> UserName? {
        (try? UserName(user)).flatMap { name in self.table.withLock { $0.rights(of: name) } == nil ? nil : name }
    }

    /// Checks a user's secret. `then` is called at once, or on another thread if a password has to be hashed.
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

    /// Returns a stored secret for each password: the one among `existing` that it matches, or else a new hash.
    func store(_ passwords: [ByteBuffer], salt: ByteBuffer?, existing: [StoredSecret]) async throws(SecretError)
        -> [StoredSecret]
    {
        var stored: [StoredSecret] = []
        for password in passwords {
            let hashed = try await self.checker.store(String(buffer: password), salt: salt)
            // A secret from `gyre user`, an older version or another cluster has a different salt.
            let others = existing.filter { secret in
                if case .password(_, _, _, let otherSalt, _) = secret { otherSalt != salt } else { true }
            }
            let matches = try await self.match([password], existing.contains(hashed) ? [] : others)
            stored.append(matches[password]?.last ?? hashed)
        }
        return stored
    }

    /// Returns the stored secrets that each password matches.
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

    /// The async form of `check`.
    package func check(_ user: ByteBuffer, _ secret: ByteBuffer) async -> LoginResult {
        await withCheckedContinuation { continuation in
            self.check(user, secret) { continuation.resume(returning: $0) }
        }
    }
}
