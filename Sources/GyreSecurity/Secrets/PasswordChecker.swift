import Crypto
import Dispatch
package import GyreMessages
package import NIOCore
import Synchronization

/// Checks secrets without holding up an event loop.
///
/// A generated secret is checked at once, in about a microsecond. A password takes about 0.3 s of a processor, on one of a few threads that do
/// nothing else, behind a queue that refuses when it is full. So that a thousand clients that come back at the same moment cost one check and
/// not a thousand, equal ones share a check, and a password that was right is remembered until the user's secrets change.
///
/// Sendable: a lock is held for some comparisons, never while a password is hashed.
package final class PasswordChecker: Sendable {
    /// What came out.
    package enum Verdict: Hashable, Sendable {
        /// It is one of the user's secrets.
        case right
        /// It is none of them.
        case wrong
        /// Nobody looked: too many others wait. The client may try again.
        case busy
    }

    /// Known to nobody but this process, and made anew in each: a copy of its memory is no list of weak hashes to guess passwords with.
    private typealias Fingerprint = HMAC<SHA256>.MAC
    private typealias Answer = @Sendable (Verdict) -> Void

    private struct State {
        var work: [@Sendable () -> Void] = []
        var threadsBusy = 0
        var waiting: [Fingerprint: [Answer]] = [:]
        var waitingCount = 0
        // Two halves: when the young one is full it becomes the old one, whose content is forgotten unless it was used since.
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
    ///   - threadsMax: passwords that are hashed at once, each in 32 MiB.
    ///   - queueMax: passwords that wait for that. One thread does about 3 a second, so more would wait longer than clients do.
    ///   - waitingMax: clients that wait for all of them.
    ///   - rememberedMax: passwords that need not be hashed again.
    package init(threadsMax: Int = 2, queueMax: Int = 64, waitingMax: Int = 10_000, rememberedMax: Int = 10_000) {
        precondition(
            threadsMax > 0 && rememberedMax > 1, "a password checker needs at least one thread and two cache entries")
        self.threadsMax = threadsMax
        self.queueMax = queueMax
        self.waitingMax = waitingMax
        self.rememberedMax = rememberedMax
    }

    /// Whether `presented` is one of a user's secrets. `then` is called before this returns if no password has to be hashed, and else later on
    /// a thread of the checker: whoever needs it on an event loop hops.
    ///
    /// A user that does not exist has no secrets, and is refused at once. The time therefore tells whether a name exists; names are no secret,
    /// and to hash passwords for invented ones would let anybody fill the queue.
    package func check(
        _ presented: ByteBuffer, against secrets: [StoredSecret], then: @escaping @Sendable (Verdict) -> Void
    ) {
        let (digests, passwords) = (secrets.filter { !$0.isOfPassword }, secrets.filter(\.isOfPassword))
        // All of them, so that the time does not say which one it was.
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
                // A copy, because what was presented may be a piece of a large buffer.
                let password = ByteBuffer(bytes: presented.readableBytesView)
                guard self.enqueue(&state, { self.hash(password, passwords, fingerprint) }) else { return .busy }
            }
            state.waiting[fingerprint, default: []].append(then)
            state.waitingCount += 1
            return nil
        }
        if let verdict { then(verdict) }
    }

    /// The same for callers that can wait.
    package func check(_ presented: ByteBuffer, against secrets: [StoredSecret]) async -> Verdict {
        await withCheckedContinuation { continuation in
            self.check(presented, against: secrets) { continuation.resume(returning: $0) }
        }
    }

    /// What to keep of a new secret, hashed on the same threads.
    package func store(_ secret: String) async throws(SecretError) -> StoredSecret {
        if SecretText.isGenerated(secret.utf8) { return try StoredSecret(hashing: secret) }
        let result: Result<StoredSecret, SecretError> = await withCheckedContinuation { continuation in
            let isQueued = self.state.withLock { state in
                self.enqueue(&state) {
                    let result = Result { () throws(SecretError) in try StoredSecret(hashing: secret) }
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

    /// Of the password together with what is kept of it: when a user's secrets change, nothing that was remembered fits any more.
    private func fingerprint(_ presented: ByteBuffer, _ secrets: [StoredSecret]) -> Fingerprint {
        var code = HMAC<SHA256>(key: self.key)
        for case .password(let logCost, let blockSize, let parallelism, let salt, let hash) in secrets {
            // With the lengths, so that no two lists of secrets are the same bytes.
            let lengths = [salt, hash].map { UInt8(truncatingIfNeeded: $0.readableBytes) }
            code.update(data: [logCost, blockSize, parallelism] + lengths)
            code.update(data: Array(buffer: salt))
            code.update(data: Array(buffer: hash))
        }
        code.update(data: Array(buffer: presented))
        return code.finalize()
    }
}
