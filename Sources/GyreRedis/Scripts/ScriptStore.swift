import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import NIOCore

/// The scripts that clients have sent, under their hashes: in a bucket of the cluster, so that every node knows them, and here those that are in
/// use.
final class ScriptStore {
    static let bucket = ScriptKeys.bucket
    /// The most that is kept here; more begins anew.
    private static let bytesMax = 16 << 20
    /// After so long a script is looked for in the bucket again: this node may have missed a `SCRIPT FLUSH`.
    private static let trustSpan = TimeSpan.seconds(1)
    /// A script that only `EVAL` has sent is stored with this TTL, in milliseconds. A use in its second half renews it.
    private static let lifetime: UInt64 = 30 * 86_400_000
    private static let noScript = ReplyError("NOSCRIPT No matching script. Please use EVAL.")
    private static let noFunction = ReplyError("ERR Function not found")
    static let turnedOff = Failure.badRequest("scripts are disabled on this node (--scripts off)")

    typealias Found = Result<ScriptSource, ReplyError>

    private struct Known {
        let body: ByteBuffer
        /// When it was last seen in the bucket; nil while it is known here alone.
        var storedAt: Instant?
        /// Whether it had no TTL there.
        var isLoaded = false
        /// Until then a client that runs it causes no request to the bucket.
        var restsUntil = Instant.start
    }

    private unowned let service: RedisService
    private var known: [String: Known] = [:]
    /// The other way round, for clients that send the text each time.
    private var hashes: [ByteBuffer: String] = [:]
    /// By hash, who waits for the write of an `EVAL` that is under way.
    private var adding: [String: [() -> Void]] = [:]
    private var bytes = 0
    /// Counts flushes. What the bucket said before one is not kept.
    private var generation = 0

    init(_ service: RedisService) { self.service = service }

    /// Knows a script from now on, as an `EVALSHA` behind it takes for granted.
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

    /// Forgets what is known here.
    func forget() {
        (self.known, self.hashes, self.bytes) = ([:], [:], 0)
        self.generation += 1
    }

    /// The same on all nodes that can be reached.
    func forgetEverywhere() {
        self.forget()
        self.service.send(ByteBuffer(), on: .scripts)
    }

    /// What to run, or the reply in its place. A new text is stored first, so that all nodes know it when its answer comes.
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
                // The script runs even where its bucket cannot be written.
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

    /// Looks now and then whether a script that is in use is still in the bucket; nobody waits for that.
    private func check(_ hash: String) {
        let now = self.service.host.instant
        guard let known = self.known[hash], now >= known.restsUntil else { return }
        self.known[hash]?.restsUntil = now.advanced(by: Self.trustSpan)
        self.find(hash) { _ in }
    }

    /// Stores the script of an `EVAL` for a time, unless it is there: `SCRIPT LOAD` may have stored it for good.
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

    /// `SCRIPT LOAD`: stores a script that compiles for good.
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
            // Workers load their scripts before they can drain a queue.
            put.diskNeed = .update
            self.service.ask(.put(put)) { response in
                if case .failed(let failure) = response { return done(Reply(failure)) }
                self.noteStored(body, isLoaded: true, in: generation)
                done(.text(hash))
            }
        }
    }

    /// Looks a script up; nil for one that nobody has sent.
    func find(_ hash: String, then: @escaping (Result<ByteBuffer?, Failure>) -> Void) {
        let hash = hash.lowercased()
        let storedAt = self.known[hash]?.storedAt
        if let known = self.known[hash], storedAt == nil || self.isTrusted(hash) { return then(.success(known.body)) }
        guard let name = Self.name(hash) else { return then(.success(nil)) }
        let generation = self.generation
        self.service.executor.read(name, headOnly: false) { result in
            if case .failure(let failure) = result { return then(.failure(failure)) }
            // Whoever may write to the bucket could put another script there.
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

    /// Looks several scripts up side by side.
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
