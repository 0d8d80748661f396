import Crypto
import Dispatch
package import GyreMessages
package import NIOCore
import Synchronization

/// Checks secrets without blocking an event loop.
///
/// A generated secret is checked immediately, in about a microsecond. A password takes about 0.3 s of CPU time, so it
/// is checked on one of a few dedicated threads, whose queue rejects work when full. Identical checks are coalesced, so
/// that a thousand clients that reconnect at once cost one check. A correct password is cached until the user's secrets
/// change.
///
/// Sendable: a lock protects the state. It is never held while a password is hashed.
package final class PasswordChecker: Sendable {
    /// The result of a check.
    package enum Verdict: Hashable, Sendable {
        /// The secret matches one of the user's secrets.
        case right
        /// The secret matches none of the user's secrets.
        case wrong
        /// The secret was not checked because too many checks are pending. The client may retry.
        case busy
    }

    /// The cache key of a password. It is an HMAC under a random per-process key, so that the cache does not contain
    /// fast hashes from which passwords could be guessed.
    private typealias Fingerprint = HMAC<SHA256>.MAC
    private typealias Answer = @Sendable (Verdict) -> Void

    private struct State {
        var work: [@Sendable () -> Void] = []
        var threadsBusy = 0
        var waiting: [Fingerprint: [Answer]] = [:]
        var waitingCount = 0
        // The cache has two generations. When `young` is full, it replaces `old`. A hit in `old` is copied to `young`.
        var young: Set<Fingerprint> = []
        var old: Set<Fingerprint> = []
    }

    private let threadsMax: Int
    private let queueMax: Int
    private let waitingMax: Int
    private let rememberedMax: Int
    private let key = SymmetricKey(size: .bits256)
    private let threads = DispatchQueue(label: "gyre.passwords", attributes: .concurrent)
    private let state = Mutex(State())

    /// - Parameters:
    ///   - threadsMax: The number of passwords hashed concurrently. Each needs 32 MiB.
    ///   - queueMax: The number of passwords that may wait for a thread. A thread hashes about 3 per second, so clients
    ///     would time out in a longer queue.
    ///   - waitingMax: The total number of clients that may wait for a result.
    ///   - rememberedMax: The number of correct passwords to cache.
    package init(threadsMax: Int = 2, queueMax: Int = 64, waitingMax: Int = 10_000, rememberedMax: Int = 10_000) {
        precondition(
            threadsMax > 0 && rememberedMax > 1, "a password checker needs at least one thread and two cache entries")
        self.threadsMax = threadsMax
        self.queueMax = queueMax
        self.waitingMax = waitingMax
        self.rememberedMax = rememberedMax
    }

    /// Checks whether `presented` is one of a user's secrets. If no password has to be hashed, `then` is called before
    /// this returns. Otherwise it is called later on one of the checker's threads, and must hop to an event loop if it
    /// needs one.
    ///
    /// An unknown user has no secrets and is rejected immediately, so the timing reveals whether a name exists. This is
    /// deliberate: names are not secret, and hashing passwords for invented names would let an attacker fill the queue.
    package func check(
        _ presented: ByteBuffer, against secrets: [StoredSecret], then: @escaping @Sendable (Verdict) -> Void
    ) {
        let (digests, passwords) = (secrets.filter { !$0.isOfPassword }, secrets.filter(\.isOfPassword))
        // Compare all digests, so that the timing does not reveal which one matched.
        if digests.reduce(false, { $1.matches(presented) || $0 }) { return then(.right) }
        let length = presented.readableBytes
        guard !passwords.isEmpty, !SecretText.isGenerated(Array(buffer: presented)),
            (1...SecretLimits.passwordBytesMax).contains(length)
        else { return then(.wrong) }
        let fingerprint = self.fingerprint(presented, passwords)
        let verdict = self.state.withLock { state -> Verdict? in
            if self.remembers(fingerprint, &state) { return .right }
            guard state.waitingCount < self.waitingMax else { return .busy }
            if state.waiting[fingerprint] == nil {
                // Copy the password, because `presented` may be a slice of a large buffer.
                let password = ByteBuffer(bytes: presented.readableBytesView)
                guard self.enqueue(&state, { self.hash(password, passwords, fingerprint) }) else { return .busy }
            }
            state.waiting[fingerprint, default: []].append(then)
            state.waitingCount += 1
            return nil
        }
        if let verdict { then(verdict) }
    }

    /// The async form of `check(_:against:then:)`.
    package func check(_ presented: ByteBuffer, against secrets: [StoredSecret]) async -> Verdict {
        await withCheckedContinuation { continuation in
            self.check(presented, against: secrets) { continuation.resume(returning: $0) }
        }
    }

    /// Hashes a new secret for storage. Passwords are hashed on the checker's threads.
    package func store(_ secret: String, salt: ByteBuffer? = nil) async throws(SecretError) -> StoredSecret {
        if SecretText.isGenerated(secret.utf8) { return try StoredSecret(hashing: secret) }
        let result: Result<StoredSecret, SecretError> = await withCheckedContinuation { continuation in
            let isQueued = self.state.withLock { state in
                self.enqueue(&state) {
                    let result = Result { () throws(SecretError) in try StoredSecret(hashing: secret, salt: salt) }
                    continuation.resume(returning: result)
                }
            }
            if !isQueued { continuation.resume(returning: .failure(.busy)) }
        }
        return try result.get()
    }

    // MARK: - With the lock held

    private func enqueue(_ state: inout State, _ work: @escaping @Sendable () -> Void) -> Bool {
        guard state.threadsBusy == self.threadsMax else {
            state.threadsBusy += 1
            self.threads.async { self.serve(work) }
            return true
        }
        guard state.work.count < self.queueMax else { return false }
        state.work.append(work)
        return true
    }

    private func remembers(_ fingerprint: Fingerprint, _ state: inout State) -> Bool {
        if state.young.contains(fingerprint) { return true }
        guard state.old.contains(fingerprint) else { return false }
        self.remember(fingerprint, &state)
        return true
    }

    private func remember(_ fingerprint: Fingerprint, _ state: inout State) {
        if state.young.count >= self.rememberedMax / 2 {
            state.old = state.young
            state.young = []
        }
        state.young.insert(fingerprint)
    }

    // MARK: - On a thread of the checker

    private func serve(_ first: @escaping @Sendable () -> Void) {
        var next: (@Sendable () -> Void)? = first
        while let work = next {
            work()
            next = self.state.withLock { state in
                guard state.work.isEmpty else { return state.work.removeFirst() }
                state.threadsBusy -= 1
                return nil
            }
        }
    }

    private func hash(_ password: ByteBuffer, _ secrets: [StoredSecret], _ fingerprint: Fingerprint) {
        let isRight = secrets.contains { $0.matches(password) }
        let answers = self.state.withLock { state in
            if isRight { self.remember(fingerprint, &state) }
            let answers = state.waiting.removeValue(forKey: fingerprint) ?? []
            state.waitingCount -= answers.count
            return answers
        }
        for answer in answers { answer(isRight ? .right : .wrong) }
    }

    /// The cache key for a password. It includes the stored hashes, so changing a user's secrets invalidates the cached
    /// entries.
    private func fingerprint(_ presented: ByteBuffer, _ secrets: [StoredSecret]) -> Fingerprint {
        var code = HMAC<SHA256>(key: self.key)
        for case .password(let logCost, let blockSize, let parallelism, let salt, let hash) in secrets {
            // Include the lengths, so that different lists of secrets never produce the same input.
            let lengths = [salt, hash].map { UInt8(truncatingIfNeeded: $0.readableBytes) }
            code.update(data: [logCost, blockSize, parallelism] + lengths)
            code.update(data: Array(buffer: salt))
            code.update(data: Array(buffer: hash))
        }
        code.update(data: Array(buffer: presented))
        return code.finalize()
    }
}
