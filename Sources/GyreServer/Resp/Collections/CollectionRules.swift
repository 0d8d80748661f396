import GyreCausality
import GyreWire
import NIOCore

/// What every command for collections is like, in one table.
struct CollectionRule {
    let kind: Collection.Kind
    let arity: Int
    /// Whether it changes nothing.
    let isRead: Bool
    let keys: (first: Int64, last: Int64, step: Int64)

    /// Kind, arity, reads or writes, and where the keys are if there is not just one in front.
    private static let table: [CollectionRule?] = {
        var table = [CollectionRule?](repeating: nil, count: RespCommand.allCases.count)
        func add(
            _ kind: Collection.Kind, _ arity: Int, reads isRead: Bool, keys: (Int64, Int64, Int64) = (1, 1, 1),
            _ commands: [RespCommand]
        ) {
            for command in commands {
                table[command.ordinal] = CollectionRule(kind: kind, arity: arity, isRead: isRead, keys: keys)
            }
        }
        add(.set, 2, reads: true, [.smembers, .scard])
        add(.set, 3, reads: true, [.sismember])
        add(.set, -3, reads: true, [.smismember, .sscan])
        add(.set, -2, reads: true, [.srandmember])
        add(.set, -3, reads: false, [.sadd, .srem])
        add(.set, -2, reads: false, [.spop])
        add(.set, 4, reads: false, keys: (1, 2, 1), [.smove])
        add(.set, -2, reads: true, keys: (1, -1, 1), [.sinter, .sunion, .sdiff])
        add(.set, -3, reads: false, keys: (1, -1, 1), [.sinterstore, .sunionstore, .sdiffstore])
        add(.set, -3, reads: true, keys: (0, 0, 0), [.sintercard])

        add(.hash, 2, reads: true, [.hgetall, .hlen, .hkeys, .hvals])
        add(.hash, 3, reads: true, [.hget, .hexists, .hstrlen])
        add(.hash, -3, reads: true, [.hmget, .hscan])
        add(.hash, -2, reads: true, [.hrandfield])
        add(.hash, -5, reads: true, [.httl, .hpttl, .hexpiretime, .hpexpiretime])
        add(.hash, -4, reads: false, [.hset, .hmset])
        add(.hash, 4, reads: false, [.hincrby, .hincrbyfloat, .hsetnx])
        add(.hash, -3, reads: false, [.hdel])
        add(.hash, -6, reads: false, [.hexpire, .hpexpire, .hexpireat, .hpexpireat])
        add(.hash, -5, reads: false, [.hpersist])

        add(.sorted, 2, reads: true, [.zcard])
        add(.sorted, 3, reads: true, [.zscore])
        add(.sorted, 4, reads: true, [.zcount, .zlexcount])
        add(.sorted, -3, reads: true, [.zmscore, .zscan, .zrank, .zrevrank])
        add(.sorted, -2, reads: true, [.zrandmember])
        add(
            .sorted, -4, reads: true,
            [.zrange, .zrevrange, .zrangebyscore, .zrevrangebyscore, .zrangebylex, .zrevrangebylex])
        add(.sorted, -4, reads: false, [.zadd])
        add(.sorted, -3, reads: false, [.zrem])
        add(.sorted, 4, reads: false, [.zincrby, .zremrangebyrank, .zremrangebyscore, .zremrangebylex])
        add(.sorted, -2, reads: false, [.zpopmin, .zpopmax])
        add(.sorted, -5, reads: false, keys: (1, 2, 1), [.zrangestore])
        add(.sorted, -3, reads: true, keys: (0, 0, 0), [.zunion, .zinter, .zdiff, .zintercard])
        add(.sorted, -4, reads: false, keys: (1, 1, 1), [.zunionstore, .zinterstore, .zdiffstore])
        add(.sorted, -4, reads: false, keys: (0, 0, 0), [.zmpop])
        add(.sorted, -3, reads: false, keys: (1, -2, 1), [.bzpopmin, .bzpopmax])
        add(.sorted, -5, reads: false, keys: (0, 0, 0), [.bzmpop])

        add(.stream, 2, reads: true, [.xlen])
        add(.stream, -4, reads: true, [.xrange, .xrevrange])
        add(.stream, -5, reads: false, [.xadd])
        add(.stream, -3, reads: false, [.xdel])
        add(.stream, -4, reads: false, [.xtrim])

        add(.list, 2, reads: true, [.llen])
        add(.list, 3, reads: true, [.lindex])
        add(.list, 4, reads: true, [.lrange])
        add(.list, -3, reads: true, [.lpos])
        add(.list, -3, reads: false, [.lpush, .rpush, .lpushx, .rpushx])
        add(.list, -2, reads: false, [.lpop, .rpop])
        add(.list, 4, reads: false, [.lset, .lrem, .ltrim])
        add(.list, 5, reads: false, [.linsert])
        add(.list, 5, reads: false, keys: (1, 2, 1), [.lmove])
        add(.list, 3, reads: false, keys: (1, 2, 1), [.rpoplpush])
        add(.list, -4, reads: false, keys: (0, 0, 0), [.lmpop])
        add(.list, -3, reads: false, keys: (1, -2, 1), [.blpop, .brpop])
        add(.list, 6, reads: false, keys: (1, 2, 1), [.blmove])
        add(.list, 4, reads: false, keys: (1, 2, 1), [.brpoplpush])
        add(.list, -5, reads: false, keys: (0, 0, 0), [.blmpop])
        return table
    }()

    /// For a command that is about no collection, of which nobody asks: a command that is in no table takes no arguments.
    private static let none = CollectionRule(kind: .set, arity: 1, isRead: true, keys: (0, 0, 0))

    static func of(_ command: RespCommand) -> CollectionRule? { self.table[command.ordinal] }
    fileprivate static func sure(_ command: RespCommand) -> CollectionRule { self.table[command.ordinal] ?? self.none }
}

extension RespCommand {
    /// What a command for collections is like.
    var collectionRule: CollectionRule { CollectionRule.sure(self) }
    /// The kind of collection that it works with; nil for other commands.
    var collectionKind: Collection.Kind? { CollectionRule.of(self)?.kind }

    /// Whether it changes members by their names, and looks at no place or rank.
    var goesByName: Bool {
        switch self {
        case .sadd, .srem, .hset, .hmset, .hsetnx, .hdel, .hincrby, .zadd, .zincrby, .zrem: true
        default: false
        }
    }

    /// Whether it does the same with a value of any type.
    func isForAnyType(_ words: RespParser) -> Bool {
        switch self {
        case .set: !(3..<max(3, words.count)).contains { words.word($0) == RespParser.packed("GET") }
        case .setex, .psetex, .setnx, .del, .unlink, .type, .ttl, .pttl, .expiretime, .pexpiretime, .exists, .touch,
            .object, .memory, .expire, .pexpire, .expireat, .pexpireat, .persist:
            true
        default: false
        }
    }
}

extension Collection.Kind {
    /// What `TYPE` says.
    var typeName: StaticString {
        switch self {
        case .set: "set"
        case .hash: "hash"
        case .sorted: "zset"
        case .list: "list"
        case .stream: "stream"
        }
    }

    /// What `OBJECT ENCODING` says: the form in which Redis keeps small ones.
    var encodingName: String {
        switch self {
        case .set: "hashtable"
        case .list: "quicklist"
        case .hash, .sorted: "listpack"
        case .stream: "stream"
        }
    }
}
