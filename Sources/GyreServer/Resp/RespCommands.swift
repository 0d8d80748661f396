import GyreWire
import NIOCore

/// Every command there is, with what `COMMAND` tells about it.
enum RespCommand: String, CaseIterable {
    case ping, echo, hello, auth, select, quit, reset, command, client, config, info, dbsize
    case get, set, setex, psetex, setnx, getdel, getset, del, unlink, exists, mget, mset
    case strlen, type, ttl, pttl, expire, pexpire, persist, scan, keys, flushdb, flushall
    case incr, decr, incrby, decrby, incrbyfloat, append, getrange, substr, setrange, getbit, setbit, bitcount, getex,
        msetnx
    case expireat, pexpireat, expiretime, pexpiretime, rename, renamenx, copy, touch, randomkey, object, time
    case multi, exec, discard, watch, unwatch, acl
    case eval, evalsha, script, publish, subscribe, unsubscribe, psubscribe, punsubscribe, pubsub, cluster
    case slowlog, latency, memory
    case evalRo = "eval_ro"
    case evalshaRo = "evalsha_ro"
    case sadd, srem, smembers, sismember, smismember, scard, spop, srandmember, smove, sscan
    case sinter, sinterstore, sintercard, sunion, sunionstore, sdiff, sdiffstore
    case hset, hmset, hget, hmget, hgetall, hdel, hexists, hlen, hkeys, hvals, hincrby, hincrbyfloat, hsetnx, hstrlen,
        hrandfield, hscan
    case hexpire, hpexpire, hexpireat, hpexpireat, httl, hpttl, hexpiretime, hpexpiretime, hpersist
    case zadd, zrem, zcard, zcount, zlexcount, zscore, zmscore, zrank, zrevrank, zincrby, zpopmin, zpopmax, zrandmember,
        zscan
    case zrange, zrevrange, zrangebyscore, zrevrangebyscore, zrangebylex, zrevrangebylex, zremrangebyrank,
        zremrangebyscore, zremrangebylex
    case zrangestore, zunion, zinter, zdiff, zunionstore, zinterstore, zdiffstore, zintercard, zmpop
    case lpush, rpush, lpushx, rpushx, lpop, rpop, llen, lrange, lindex, lset, lrem, ltrim, linsert, lpos, lmove,
        rpoplpush, lmpop
    case blpop, brpop, blmove, brpoplpush, blmpop, bzpopmin, bzpopmax, bzmpop
    case xadd, xlen, xrange, xrevrange, xdel, xtrim
    case gyreGet = "gyre.get"
    case gyrePut = "gyre.put"

    /// Its place among all cases: comparing and hashing would go by the name.
    var ordinal: Int { Int(unsafeBitCast(self, to: UInt8.self)) }

    static func == (a: RespCommand, b: RespCommand) -> Bool { a.ordinal == b.ordinal }
    static func != (a: RespCommand, b: RespCommand) -> Bool { a.ordinal != b.ordinal }

    /// How many arguments it takes, its name included; at least as many when negative.
    var arity: Int {
        switch self {
        case .reset, .dbsize, .multi, .exec, .discard, .unwatch, .randomkey, .time: 1
        case .ping, .hello, .command, .info, .quit, .flushdb, .flushall, .unsubscribe, .punsubscribe: -1
        case .client, .config, .del, .unlink, .exists, .mget, .auth, .scan, .watch, .acl, .getex, .bitcount, .touch,
            .object, .script, .subscribe, .psubscribe, .pubsub, .cluster, .slowlog,
            .latency, .memory:
            -2
        case .echo, .select, .get, .getdel, .strlen, .type, .ttl, .pttl, .persist, .keys, .incr, .decr, .expiretime,
            .pexpiretime:
            2
        case .setnx, .getset, .gyreGet, .incrby, .decrby, .incrbyfloat, .append, .getbit, .rename, .renamenx, .publish:
            3
        case .set, .mset, .expire, .pexpire, .expireat, .pexpireat, .msetnx, .copy, .eval, .evalsha, .evalRo,
            .evalshaRo:
            -3
        case .setex, .psetex, .getrange, .substr, .setrange, .setbit: 4
        case .gyrePut: -4
        default: self.collectionRule.arity
        }
    }

    /// Whether that many arguments may be right.
    func accepts(_ count: Int) -> Bool { self.arity < 0 ? count >= -self.arity : count == self.arity }

    /// What it does to data.
    private var flags: [String] {
        switch self {
        case .ping, .echo, .hello, .auth, .select, .quit, .reset, .multi, .exec, .discard, .watch, .unwatch, .time:
            ["fast"]
        case .command, .client, .config, .info, .acl, .cluster, .slowlog, .latency: ["admin"]
        case .eval, .evalsha: ["noscript", "movablekeys"]
        case .evalRo, .evalshaRo: ["readonly", "noscript", "movablekeys"]
        case .script: ["noscript"]
        case .publish: ["pubsub", "fast"]
        case .subscribe, .unsubscribe, .psubscribe, .punsubscribe, .pubsub: ["pubsub", "noscript"]
        case .get, .strlen, .type, .ttl, .pttl, .exists, .mget, .dbsize, .gyreGet, .getbit, .expiretime, .pexpiretime,
            .touch:
            ["readonly", "fast"]
        case .scan, .keys, .getrange, .substr, .bitcount, .randomkey, .object, .memory: ["readonly"]
        case .set, .setex, .psetex, .setnx, .getset, .mset, .gyrePut, .setrange, .setbit, .msetnx, .copy:
            ["write", "denyoom"]
        case .incr, .decr, .incrby, .decrby, .incrbyfloat, .append: ["write", "denyoom", "fast"]
        case .getdel, .del, .unlink, .expire, .pexpire, .persist, .getex, .expireat, .pexpireat, .renamenx:
            ["write", "fast"]
        case .rename: ["write"]
        case .flushdb, .flushall: ["write"]
        default: self.collectionRule.isRead ? ["readonly"] : ["write"]
        }
    }

    /// Where its keys are: the first, the last, and the step from one to the next.
    private var keys: (first: Int64, last: Int64, step: Int64) {
        switch self {
        case .get, .set, .setex, .psetex, .setnx, .getdel, .getset, .strlen, .type, .ttl, .pttl, .expire, .pexpire,
            .persist, .incr, .decr, .incrby, .decrby, .incrbyfloat, .append, .getrange, .substr, .setrange, .getbit,
            .setbit,
            .bitcount, .getex, .expireat, .pexpireat, .expiretime, .pexpiretime:
            (1, 1, 1)
        case .rename, .renamenx, .copy: (1, 2, 1)
        case .object, .memory: (2, 2, 1)
        case .del, .unlink, .exists, .mget, .watch, .touch: (1, -1, 1)
        case .mset, .msetnx: (1, -1, 2)
        case .gyreGet, .gyrePut: (2, 2, 1)
        case .ping, .echo, .hello, .auth, .select, .quit, .reset, .command, .client, .config, .info, .dbsize, .scan,
            .keys, .multi, .exec, .discard, .unwatch, .flushdb, .flushall, .acl, .randomkey, .time, .eval, .evalsha,
            .evalRo, .evalshaRo, .script, .publish,
            .subscribe, .unsubscribe, .psubscribe, .punsubscribe, .pubsub, .cluster, .slowlog,
            .latency:
            (0, 0, 0)
        default: self.collectionRule.keys
        }
    }

    /// Which argument is the first key; 0 where there is none.
    var firstKey: Int { Int(self.keys.first) }

    /// Whether it is about one key in these words. Some take several.
    func isAboutOneKey(_ words: RespParser) -> Bool {
        let keys = self.keys
        return keys.first > 0 && words.count > keys.first
            && (keys.last == keys.first || keys.last < 0 && words.count == 2)
    }

    /// Those of up to 8 bytes, packed.
    private static let byPackedName: [UInt64: RespCommand] = Dictionary(
        uniqueKeysWithValues: Self.allCases.filter { $0.rawValue.utf8.count <= 8 }
            .map { (RespParser.packed(Array($0.rawValue.utf8)), $0) })
    private static let longestName = Self.allCases.map(\.rawValue.utf8.count).max() ?? 0

    /// The command that these words begin with.
    init?(_ words: RespParser) {
        let packed = words.packedName
        if packed == 0 { self.init(name: words.argument(0)) } else { self.init(packed: packed) }
    }

    /// The command of that name, in any case.
    init?(name: ByteBuffer) {
        guard name.readableBytes <= Self.longestName else { return nil }
        self.init(rawValue: String(buffer: name).lowercased())
    }

    private init?(packed: UInt64) {
        guard let command = Self.byPackedName[packed] else { return nil }
        self = command
    }

    /// What `COMMAND` answers about it.
    var description: RespAnswer {
        let keys = self.keys
        return .array([
            .text(self.rawValue), .integer(Int64(self.arity)), .array(self.flags.map { .text($0) }),
            .integer(keys.first), .integer(keys.last), .integer(keys.step),
        ])
    }
}
