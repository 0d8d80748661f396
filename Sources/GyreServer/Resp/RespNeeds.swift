import GyreBase
import GyreMessages
import GyreWire
import NIOCore

/// What a client must be allowed for each command.
extension RespCommand {
    private static let both: Permissions = [.read, .write]

    /// On the bucket of the database; nil for what is about no key. Those for collections have a table of their own.
    var permissions: Permissions? {
        switch self {
        case .auth, .hello, .quit, .reset, .ping, .echo, .select, .command, .client, .config, .info, .multi, .exec,
            .discard,
            .unwatch, .acl, .time, .script, .publish, .subscribe, .unsubscribe, .psubscribe, .punsubscribe, .pubsub,
            .cluster, .slowlog, .latency:
            nil
        case .get, .exists, .mget, .strlen, .type, .ttl, .pttl, .watch, .gyreGet, .getrange, .substr, .getbit,
            .bitcount,
            .expiretime, .pexpiretime, .touch, .object, .memory, .evalRo, .evalshaRo:
            .read
        case .set, .setex, .psetex, .setnx, .mset, .del, .unlink, .expire, .pexpire, .persist, .gyrePut, .setrange,
            .msetnx, .expireat, .pexpireat:
            .write
        // They show what was there.
        case .getdel, .getset, .getex, .incr, .decr, .incrby, .decrby, .incrbyfloat, .append, .setbit, .rename,
            .renamenx,
            .copy, .eval, .evalsha:
            Self.both
        case .scan, .keys, .dbsize, .randomkey: .list
        case .flushdb, .flushall: [.write, .list]
        // They show what was there.
        default: self.collectionRule.isRead ? .read : Self.both
        }
    }

    /// Whether it may be asked by somebody who has not said who it is.
    var isForAnybody: Bool {
        switch self {
        case .auth, .hello, .quit, .reset: true
        default: false
        }
    }

    /// What these words need in other databases than the one that is chosen.
    func needsElsewhere(_ words: RespParser, database: ByteBuffer) -> [AccessNeed] {
        switch self {
        case .flushall: return (0..<RespSession.databases).map { .bucket([.write, .list], RespSession.bucket(of: $0)) }
        case .copy where words.count > 3:
            let names = (try? RespSession.carrying(words, self, in: database))?.names ?? []
            return names.filter { $0.bucket != database }.map { .bucket(.write, $0.bucket) }
        default: return []
        }
    }

    /// What these words of a client need, where `database` is the bucket that it has chosen.
    func need(_ words: RespParser, database: ByteBuffer) -> AccessNeed {
        guard var permissions = self.permissions else { return self.isForAnybody ? .nothing : .login }
        switch self {
        case .gyreGet, .gyrePut: return .bucket(permissions, words.count > 1 ? words.argument(1) : database)
        case .set where (3..<max(3, words.count)).contains { words.word($0) == RespParser.packed("GET") }:
            permissions.insert(.read)
        default: break
        }
        return .bucket(permissions, database)
    }
}
