import GyreBase
import GyreMessages
import GyreWire
import NIOCore

/// What a client of the Redis protocol chose for its connection, and what its commands mean under that. A value: what a command leads to
/// follows from its words, the session and the time, so it can be tried without a socket.
///
/// Each family of commands is a file in `Commands/`.
struct RespSession {
    /// The number that `CLIENT ID` tells; counts connections.
    let number: UInt64
    /// Names its writes, for deduplication.
    let client: UInt64
    private var sequence: UInt64 = 0
    var version = RespVersion.two
    var name = ByteBuffer()
    /// Whether the command is one of those of an `EXEC`, which do not block.
    var isInExec = false
    /// Which commands are answered (`CLIENT REPLY`).
    private var replies = Replies.on
    /// Whether the command that has come now gets no answer.
    private(set) var isSilent = false
    /// The transaction that the client has begun.
    var queue: RespQueue?
    /// The keys that it watches.
    var watch: RespWatch?
    /// 0 to 15.
    private(set) var database = 0
    /// The bucket of the database.
    private(set) var bucket = RespSession.bucket(of: 0)

    private enum Replies { case on, off, skip }

    /// Databases there are.
    static let databases = 16

    init(number: UInt64, client: UInt64) {
        self.number = number
        self.client = client
    }

    /// The bucket that keeps a database.
    static func bucket(of database: Int) -> ByteBuffer {
        ByteBuffer(string: database == 0 ? "redis" : "redis:\(database)")
    }

    /// Goes to another database.
    mutating func select(_ database: Int) {
        self.database = database
        self.bucket = Self.bucket(of: database)
    }

    /// Forgets all choices.
    mutating func reset() {
        self.version = .two
        self.name = ByteBuffer()
        (self.queue, self.watch) = (nil, nil)
        (self.replies, self.isSilent) = (.on, false)
        self.select(0)
    }

    /// A command has come.
    mutating func beginCommand() {
        self.isSilent = self.replies != .on
        if self.replies == .skip { self.replies = .on }
    }

    /// `CLIENT REPLY`.
    mutating func chooseReplies(_ words: RespParser) throws(RespRefusal) {
        switch words.word(2) {
        case RespParser.packed("ON"): (self.replies, self.isSilent) = (.on, false)
        case RespParser.packed("OFF"): (self.replies, self.isSilent) = (.off, true)
        case RespParser.packed("SKIP"):
            if self.replies == .on { self.replies = .skip }
            self.isSilent = true
        default: throw .syntax
        }
    }

    /// Names one write.
    mutating func nextID() -> RequestID {
        self.sequence += 1
        return RequestID(client: self.client, sequence: self.number << 32 &+ self.sequence)
    }

    // MARK: - Commands

    /// What the command that the parser holds leads to; `now` is the cluster's time.
    mutating func step(_ words: RespParser, at now: WallTime) -> RespStep {
        do throws(RespRefusal) {
            guard let command = RespCommand(words) else {
                if Self.wordsOfBrowsers.contains(words.packedName) { return .browser }
                throw Self.unknown(words)
            }
            guard command.accepts(words.count) else { throw .arity(command.rawValue) }
            if self.queue != nil, command.isQueued { return .answer(try self.keep(words, command)) }
            return try self.step(command, words, at: now)
        } catch {
            // A transaction in which a command makes no sense is not done.
            self.queue?.isBroken = true
            return .answer(error.answer)
        }
    }

    private mutating func step(
        _ command: RespCommand, _ words: RespParser, at now: WallTime
    ) throws(RespRefusal) -> RespStep {
        switch command {
        // The hot ones, and those that need not know what is there.
        case .get: return try self.get(words)
        case .set: if let step = try self.set(words, at: now) { return step }
        case .setex: return try self.setWithExpiry(words, unit: 1_000, command, at: now)
        case .psetex: return try self.setWithExpiry(words, unit: 1, command, at: now)
        case .setnx: return try self.setNew(words)
        case .mget: return try self.getMany(words)
        case .mset: return try self.setMany(words)
        case .msetnx: return try self.setManyNew(words)
        case .del, .unlink: return try self.delete(words)
        case .exists, .touch: return try self.exists(words)
        case .rename, .renamenx, .copy: return try self.carry(words, command)
        case .randomkey: return self.anyKey()
        case .scan: return try self.scan(words)
        case .keys: return try self.keys(words)
        case .dbsize: return self.count()
        case .flushdb, .flushall: return try self.flush(words, command)
        case .eval, .evalsha, .evalRo, .evalshaRo:
            let script = try self.script(words, command)
            return .work(KeyWork([.script(script)], isRead: script.isReadOnly), isExec: false)
        case .script: return try self.scripts(words)
        case .gyreGet: return try self.getSiblings(words)
        case .gyrePut: return try self.putSibling(words)
        default: return try self.talk(command, words, at: now)
        }
        return try self.talk(command, words, at: now)
    }

    /// Commands about one key that have to see it first, and those that are about the connection or the server.
    mutating func talk(
        _ command: RespCommand, _ words: RespParser, at now: WallTime
    ) throws(RespRefusal) -> RespStep {
        switch command {
        case .ping: return .answer(try Self.ping(words))
        case .echo: return .answer(.bulk(words.argument(1)))
        case .hello: return try self.hello(words)
        case .auth: return try self.authenticate(words)
        case .select: return try self.select(words)
        case .quit: return .end(.simple("OK"))
        case .reset: return self.resetAll()
        case .client: return try self.client(words)
        case .command: return try self.describeCommands(words)
        case .config: return try self.config(words)
        case .info: return .information((1..<words.count).map { words.argument($0) })
        case .multi, .exec, .discard, .watch, .unwatch: return try self.transaction(command, words, at: now)
        case .acl: return .acl((1..<words.count).map { words.argument($0) })
        case .time: return .time
        case .slowlog, .latency: return .inspect(command, (0..<words.count).map { words.argument($0) })
        // Any node answers for any key, as a single server does.
        case .cluster: throw RespRefusal("ERR This instance has cluster support disabled")
        case .publish: return .publish(words.copy(2), channel: words.copy(1))
        case .subscribe, .unsubscribe, .psubscribe, .punsubscribe, .pubsub:
            return .topics(command, (0..<words.count).map { words.copy($0) })
        default:
            if let action = try RespAction(command, words, at: now) { return try self.act(command, action) }
            guard let group = try RespGroup(command, words) else { throw Self.unknown(words) }
            return try self.carryOut(group)
        }
    }

    /// What begins a line of every request over HTTP that a web page can cause without being asked for leave first.
    private static let wordsOfBrowsers = [RespParser.packed("POST"), RespParser.packed("HOST:")]

    private static func unknown(_ words: RespParser) -> RespRefusal {
        let arguments = (1..<max(1, min(words.count, 20))).map { "'\(words.shown($0, 128))' " }
        return RespRefusal(
            "ERR unknown command '\(words.shown(0, 128))', with args beginning with: \(arguments.joined())")
    }

    // MARK: - Names

    /// The object that an argument names.
    func name(_ words: RespParser, _ index: Int) throws(RespRefusal) -> ObjectName {
        try Self.name(self.bucket, words.argument(index))
    }

    /// The objects that the arguments from `first` on name.
    func names(_ words: RespParser, from first: Int) throws(RespRefusal) -> [ObjectName] {
        try Self.names(self.bucket, (first..<words.count).map(words.argument))
    }

    /// The objects of these keys in a bucket.
    static func names(_ bucket: ByteBuffer, _ keys: [ByteBuffer]) throws(RespRefusal) -> [ObjectName] {
        try keys.map { key throws(RespRefusal) in try Self.name(bucket, key) }
    }

    /// The object of that key in a bucket.
    static func name(_ bucket: ByteBuffer, _ key: ByteBuffer) throws(RespRefusal) -> ObjectName {
        do throws(ObjectNameError) { return try ObjectName(bucket: bucket, key: key) } catch {
            switch error {
            case .bucket(let bytes, let bytesMax):
                throw RespRefusal("ERR a bucket has 1 to \(bytesMax) bytes, not \(bytes)")
            case .key(let bytes, let bytesMax):
                throw RespRefusal(limit: "ERR a key has 1 to \(bytesMax) bytes, not \(bytes)")
            }
        }
    }
}
