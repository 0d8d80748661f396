import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// The scripts that clients have sent, indexed by their hashes. They are stored in a bucket so that every node knows
/// them, and those in use are cached here.
final class ScriptStore {
    static let bucket = ScriptKeys.bucket
    /// The size limit of the cache, which is cleared when the limit is exceeded.
    private static let bytesMax = 16 << 20
    /// After this long, a cached script is looked up in the bucket again, because this node may have missed a `SCRIPT
    /// FLUSH`.
    private static let trustSpan = TimeSpan.seconds(1)
    /// The TTL in milliseconds of a script stored by `EVAL`. Using the script renews the TTL once half of it has
    /// passed.
    private static let lifetime: UInt64 = 30 * 86_400_000
    private static let noScript = ReplyError("NOSCRIPT No matching script. Please use EVAL.")
    private static let noFunction = ReplyError("ERR Function not found")
    static let turnedOff = Failure.badRequest("scripts are disabled on this node (--scripts off)")

    typealias Found = Result<ScriptSource, ReplyError>

    private struct Known {
        let body: ByteBuffer
        /// When the script was last seen in the bucket, or nil if only this node knows it.
        var storedAt: Instant?
        /// Whether the stored script has no TTL, as after `SCRIPT LOAD`.
        var isLoaded = false
        /// Until this time, running the script causes no request to the bucket.
        var restsUntil = Instant.start
    }

    private unowned let service: RedisService
    private var known: [String: Known] = [:]
    /// The hash of each cached script, for clients that send the text each time.
    private var hashes: [ByteBuffer: String] = [:]
    /// The callers that wait for the script of an `EVAL` to be stored, by hash.
    private var adding: [String: [() -> Void]] = [:]
    private var bytes = 0
    /// The number of flushes. The result of a request that began before a flush is not cached.
    private var generation = 0

    init(_ service: RedisService) { self.service = service }

    /// Caches a script immediately, because a later `EVALSHA` in the pipeline relies on it.
    func remember(_ text: Script.Text) {
        if case .body(let body) = text { _ = self.remember(body) }
    }

    private func remember(_ body: ByteBuffer) -> String {
        if let hash = self.hashes[body] { return hash }
        if self.bytes + body.readableBytes > Self.bytesMax { (self.known, self.hashes, self.bytes) = ([:], [:], 0) }
        let (body, hash) = (ByteBuffer(bytes: body.readableBytesView), self.service.host.hash(ofScript: body))
        (self.known[hash], self.hashes[body]) = (Known(body: body), hash)
        self.bytes += body.readableBytes
        return hash
    }

    private func noteStored(_ body: ByteBuffer, isLoaded: Bool, in generation: Int) {
        guard generation == self.generation else { return }
        let (hash, now) = (self.remember(body), self.service.host.instant)
        self.known[hash]?.storedAt = now
        self.known[hash]?.isLoaded = isLoaded
        self.known[hash]?.restsUntil = now.advanced(by: Self.trustSpan)
    }

    private func isTrusted(_ hash: String) -> Bool {
        self.known[hash]?.storedAt.map { self.service.host.instant.since($0) < Self.trustSpan } ?? false
    }

    /// Clears this node's cache.
    func forget() {
        (self.known, self.hashes, self.bytes) = ([:], [:], 0)
        self.generation += 1
    }

    /// Clears the caches of all reachable nodes.
    func forgetEverywhere() {
        self.forget()
        self.service.send(.scriptsFlushed)
    }

    /// Finds the source to run, or the error to reply with. A new script is stored first, so that all nodes know it by
    /// the time of its reply.
    func source(of text: Script.Text, then: @escaping (Result<Found, any Error>) -> Void) {
        func hand(_ body: ByteBuffer?, _ hash: String) {
            guard let body else { return then(.success(.failure(Self.noScript))) }
            then(.success(Found { () throws(ReplyError) in try ScriptSource(body, hash: hash) }))
        }
        guard self.service.host.runsScripts else { return then(.failure(Self.turnedOff)) }
        switch text {
        case .body(let body):
            let hash = self.remember(body)
            if self.known[hash]?.storedAt != nil {
                self.check(hash)
            } else if self.known[hash].map({ self.service.host.instant >= $0.restsUntil }) ?? true {
                // The script runs even if its bucket cannot be written.
                return self.add(body, hash) { hand(body, hash) }
            }
            hand(body, hash)
        case .hash(let hash):
            guard let known = self.known[hash] else {
                return self.find(hash) { do { hand(try $0.get(), hash) } catch { then(.failure(error)) } }
            }
            if known.storedAt != nil { self.check(hash) }
            hand(known.body, hash)
        case .function(let name):
            self.service.functions.read(
                { try $0.function(name).map { .success(ScriptSource($0, $1)) } ?? .failure(Self.noFunction) },
                then: then)
        }
    }

    /// Periodically checks in the background whether a script in use is still in the bucket.
    private func check(_ hash: String) {
        let now = self.service.host.instant
        guard let known = self.known[hash], now >= known.restsUntil else { return }
        self.known[hash]?.restsUntil = now.advanced(by: Self.trustSpan)
        self.find(hash) { _ in }
    }

    /// Stores the script of an `EVAL` with a TTL. An existing copy is kept, because `SCRIPT LOAD` may have stored it
    /// permanently.
    private func add(_ body: ByteBuffer, _ hash: String, then: @escaping () -> Void) {
        guard let name = Self.name(hash) else { return then() }
        self.adding[hash, default: []].append(then)
        guard self.adding[hash]?.count == 1 else { return }
        let generation = self.generation
        self.write("SET", name, [body] + ["NX", "PX", "\(Self.lifetime)"].map(ByteBuffer.init(string:))) { isDone in
            if isDone {
                self.noteStored(body, isLoaded: false, in: generation)
            } else {
                self.known[hash]?.restsUntil = self.service.host.instant.advanced(by: Self.trustSpan * 5)
            }
            for then in self.adding.removeValue(forKey: hash) ?? [] { then() }
        }
    }

    private func write(_ word: Keyword, _ name: ObjectName, _ rest: [ByteBuffer], then: @escaping (Bool) -> Void) {
        guard let command = CommandTable.find(word) else { preconditionFailure("there is no such command") }
        let arguments = Arguments([ByteBuffer(string: command.name), name.key] + rest)
        CommandWork.run(command, arguments, [name], self.service) { then(!$0.reply.isError) }
    }

    /// Implements `SCRIPT LOAD`, which stores a script permanently if it compiles.
    func load(_ body: ByteBuffer, for user: UserName?, _ done: @escaping (Reply) -> Void) {
        guard self.service.host.runsScripts else { return done(Reply(Self.turnedOff)) }
        let hash = self.hashes[body] ?? self.service.host.hash(ofScript: body)
        guard !self.isTrusted(hash) || self.known[hash]?.isLoaded == false, let name = Self.name(hash) else {
            return done(.text(hash))
        }
        let source: ScriptSource
        do { source = try ScriptSource(body, hash: hash) } catch { return done(.error(error.text)) }
        self.service.host.compile(source, for: user) { error in
            if let error { return done(error) }
            let generation = self.generation
            var put = PutRequest(id: self.service.executor.nextID(), name: name, seen: .overwrite, value: body)
            // Allow this on a full disk, because workers load their scripts before they can drain a queue.
            put.diskNeed = .update
            self.service.ask(.put(put)) { response in
                if case .failed(let failure) = response { return done(Reply(failure)) }
                self.noteStored(body, isLoaded: true, in: generation)
                done(.text(hash))
            }
        }
    }

    /// Looks up a script by its hash. The result is nil for an unknown script.
    func find(_ hash: String, then: @escaping (Result<ByteBuffer?, Failure>) -> Void) {
        let hash = hash.lowercased()
        let storedAt = self.known[hash]?.storedAt
        if let known = self.known[hash], storedAt == nil || self.isTrusted(hash) { return then(.success(known.body)) }
        guard let name = Self.name(hash) else { return then(.success(nil)) }
        let generation = self.generation
        self.service.executor.read(name, headOnly: false) { result in
            if case .failure(let failure) = result { return then(.failure(failure)) }
            // Verify the hash, because any user with write access to the bucket could store a different script.
            if case .success(let key) = result, let body = try? key.string(),
                self.service.host.hash(ofScript: body) == hash
            {
                self.noteStored(body, isLoaded: key.ttl == nil, in: generation)
                if let ttl = key.ttl, ttl < Self.lifetime / 2 {
                    self.write("PEXPIRE", name, ["\(Self.lifetime)", "GT"].map(ByteBuffer.init(string:))) { _ in }
                }
                return then(.success(body))
            }
            if let storedAt, let known = self.known[hash], known.storedAt == storedAt {
                (self.known[hash], self.hashes[known.body]) = (nil, nil)
                self.bytes -= known.body.readableBytes
            }
            then(.success(nil))
        }
    }

    /// Looks up several scripts concurrently.
    func findAll<Name, Body, Reason>(
        _ names: [Name], find: @escaping (Name, @escaping (Result<Body, Reason>) -> Void) -> Void,
        then: @escaping (Result<[Body], Reason>) -> Void
    ) {
        var bodies = [Body?](repeating: nil, count: names.count)
        var failure: Reason?
        Fanout.run(names.count) { place, fanout in
            find(names[place]) { result in
                switch result {
                case .success(let body): bodies[place] = body
                case .failure(let error):
                    failure = error
                    fanout.stop()
                }
                fanout.end()
            }
        } finish: {
            then(failure.map { .failure($0) } ?? .success(bodies.compactMap(\.self)))
        }
    }

    private static func name(_ hash: String) -> ObjectName? {
        hash.utf8.count == 40 ? try? ObjectName(bucket: Self.bucket, key: ByteBuffer(string: hash)) : nil
    }
}
