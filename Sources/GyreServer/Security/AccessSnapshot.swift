package import GyreMessages
import GyreNode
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
    private let checker = PasswordChecker()

    /// The mode of the cluster.
    package var mode: AccessMode { self.table.withLock { $0.mode } }

    func update(_ table: AccessTable) { self.table.withLock { $0 = table } }

    /// What becomes of a request. The node's owner may do everything.
    package func decision(for requester: Requester, _ need: AccessNeed) -> AccessDecision {
        requester == .owner ? .allowed : self.table.withLock { $0.decision(for: requester.user, need) }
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
    func store(_ secrets: [ByteBuffer]) async -> Result<[StoredSecret], SecretError> {
        var stored: [StoredSecret] = []
        for secret in secrets {
            do throws(SecretError) { stored.append(try await self.checker.store(String(buffer: secret))) } catch {
                return .failure(error)
            }
        }
        return .success(stored)
    }

    /// The same for callers that can wait.
    package func check(_ user: ByteBuffer, _ secret: ByteBuffer) async -> LoginResult {
        await withCheckedContinuation { continuation in
            self.check(user, secret) { continuation.resume(returning: $0) }
        }
    }
}
