import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import NIOCore

/// The scripts that clients have sent, under their hashes: in a bucket of the cluster, so that every node knows them, and here those that are in
/// use.
final class ScriptStore {
    /// A bucket that no `SELECT` leads to.
    static let bucket = ByteBuffer(string: "redis:scripts")
    /// The most that is kept here; more begins anew.
    private static let bytesMax = 16 << 20
    /// After so long a script is looked for in the bucket again: this node may have missed a `SCRIPT FLUSH`.
    private static let trustSpan = TimeSpan.seconds(1)

    private struct Known {
        let body: ByteBuffer
        /// When it was last seen in the bucket; nil while it is known here alone.
        var storedAt: Instant?
        /// Until then a client that runs it causes no request to the bucket.
        var restsUntil = Instant.start
    }

    private unowned let service: RedisService
    private var known: [String: Known] = [:]
    /// The other way round, for clients that send the text each time.
    private var hashes: [ByteBuffer: String] = [:]
    /// By hash, who waits for a put that is under way.
    private var adding: [String: [(Result<String, Failure>) -> Void]] = [:]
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

    private func noteStored(_ body: ByteBuffer, in generation: Int) {
        guard generation == self.generation else { return }
        let (hash, now) = (self.remember(body), self.service.host.instant)
        self.known[hash]?.storedAt = now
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

    /// The text to run; nil for a hash that nobody has sent. A new text is stored first, so that all nodes know it when its answer comes.
    func body(of text: Script.Text, then: @escaping (Result<ByteBuffer?, Failure>) -> Void) {
        switch text {
        case .body(let body):
            let hash = self.remember(body)
            if self.known[hash]?.storedAt != nil {
                self.check(hash)
            } else if self.known[hash].map({ self.service.host.instant >= $0.restsUntil }) ?? true {
                // The script runs even where its bucket cannot be written.
                return self.add(body) { _ in then(.success(body)) }
            }
            then(.success(body))
        case .hash(let hash):
            let hash = hash.lowercased()
            guard let known = self.known[hash] else { return self.find(hash, then: then) }
            if known.storedAt != nil { self.check(hash) }
            then(.success(known.body))
        }
    }

    /// Looks now and then whether a script that is in use is still in the bucket; nobody waits for that.
    private func check(_ hash: String) {
        let now = self.service.host.instant
        guard let known = self.known[hash], now >= known.restsUntil else { return }
        self.known[hash]?.restsUntil = now.advanced(by: Self.trustSpan)
        self.find(hash) { _ in }
    }

    /// Keeps a script for all nodes; `then` gets its hash, or why it is not kept.
    func add(_ body: ByteBuffer, then: @escaping (Result<String, Failure>) -> Void) {
        let hash = self.remember(body)
        guard !self.isTrusted(hash), let name = Self.name(hash) else { return then(.success(hash)) }
        self.adding[hash, default: []].append(then)
        guard self.adding[hash]?.count == 1 else { return }
        let generation = self.generation
        let put = PutRequest(id: self.service.executor.nextID(), name: name, seen: .overwrite, value: body)
        self.service.ask(.put(put)) { response in
            var result = Result<String, Failure>.success(hash)
            if case .failed(let failure) = response {
                result = .failure(failure)
                self.known[hash]?.restsUntil = self.service.host.instant.advanced(by: Self.trustSpan * 5)
            } else {
                self.noteStored(body, in: generation)
            }
            for then in self.adding.removeValue(forKey: hash) ?? [] { then(result) }
        }
    }

    /// Looks a script up; nil for one that nobody has sent.
    func find(_ hash: String, then: @escaping (Result<ByteBuffer?, Failure>) -> Void) {
        let hash = hash.lowercased()
        let storedAt = self.known[hash]?.storedAt
        if let known = self.known[hash], storedAt == nil || self.isTrusted(hash) { return then(.success(known.body)) }
        guard let name = Self.name(hash) else { return then(.success(nil)) }
        let generation = self.generation
        self.service.ask(.get(GetRequest(name: name))) { response in
            if case .failed(let failure) = response { return then(.failure(failure)) }
            // Whoever may write to the bucket could put another script there.
            if case .found(let record) = response, let body = Siblings.latestValue(of: record),
                self.service.host.hash(ofScript: body) == hash
            {
                self.noteStored(body, in: generation)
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
    func findAll<Name>(
        _ names: [Name], find: @escaping (Name, @escaping (Result<ByteBuffer?, Failure>) -> Void) -> Void,
        then: @escaping (Result<[ByteBuffer?], Failure>) -> Void
    ) {
        var bodies = [ByteBuffer?](repeating: nil, count: names.count)
        var failure: Failure?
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
            then(failure.map { .failure($0) } ?? .success(bodies))
        }
    }

    private static func name(_ hash: String) -> ObjectName? {
        hash.utf8.count == 40 ? try? ObjectName(bucket: Self.bucket, key: ByteBuffer(string: hash)) : nil
    }
}
