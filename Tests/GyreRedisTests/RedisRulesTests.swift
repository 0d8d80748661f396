import GyreBase
import GyreMessages
import GyreRedis
import NIOCore
import Testing

@Suite("The modifiers of ACL SETUSER")
struct RedisRulesTests {
    private static let first = StoredSecret.digest(ByteBuffer(repeating: 0x11, count: 32))
    private static let second = StoredSecret.digest(ByteBuffer(repeating: 0x22, count: 32))
    private static let firstHash = String(repeating: "1", count: 64)

    private static func words(_ text: String) -> [ByteBuffer] {
        text.split(separator: " ").map { ByteBuffer(substring: $0) }
    }

    private static func rights(_ line: String, from rights: UserRights = UserRights(isEnabled: true)) throws
        -> UserRights
    {
        var rights = rights
        _ = try rights.apply(all: RedisRules(Self.words(line), for: rights).changes([]))
        return rights
    }

    private static func allows(_ rights: UserRights, _ line: String, in database: String = "redis") throws -> Bool {
        let arguments = Arguments(Self.words(line))
        let command = try #require(CommandTable.find(Keyword(arguments[0])))
        let allowance = Allowance(.user(try UserName("ada")), rights)
        return allowance.refusal(of: command, arguments, in: ByteBuffer(string: database)) == nil
    }

    @Test(arguments: [
        ("-@all +select|0", "SELECT 0", true), ("-@all +select|0", "SELECT 1", false),
        ("-@all +select|0", "SELECT 00", false), ("-@all +@read +select|0", "SELECT 1", false),
        ("+@all -select +select|0 +select|2", "SELECT 2", true), ("+@all +select|0", "SELECT 1", true),
        ("-@all +select|0 -select", "SELECT 0", false), ("-@all +select|0 -@connection", "SELECT 0", false),
        ("~* +get|key", "GET KEY", true), ("~* +get|key", "GET keys", false), ("~* +get|key", "STRLEN key", false),
        ("~* +get|key", "GET \u{212A}ey", false), ("~a +get|key", "GET key", false),
        ("%W~k +@all", "SET k v", true), ("%W~k +@all", "SET k v IFEQ w", false), ("%W~k +@all", "DELIFEQ k v", false),
        ("%WR~k alldbs +@all -commandlog -msetex -module|load", "DELIFEQ k v", true),
    ])
    func rulesDecideAsInRedis(rules: String, command: String, isAllowed: Bool) throws {
        #expect(try Self.allows(Self.rights(rules), command) == isAllowed)
    }

    @Test(arguments: [
        ("on nopass", "'nopass'"), ("db=0,2", "'db=0,2'"), ("resetdbs", "'resetdbs'"), ("(~a +get)", "'(~a'"),
        ("+@all -select|0", "'-select|0'"), ("+config|get|x", "'+config|get|x'"), ("hunter", "number 1"),
        ("on hunter2", "number 2"), ("(>hunter)", "number 1"), ("<hunter", "'<(hidden)'"), ("#hunter", "'#(hidden)'"),
        ("!hunter", "'!(hidden)'"), (">a >b >hunter", "'>(hidden)'"),
    ])
    func aRefusalNamesTheWordButNoPassword(rules: String, name: String) throws {
        let error = try #require(throws: ReplyError.self) { _ = try Self.rights(rules) }
        #expect(error.text.hasPrefix("ERR Error in ACL SETUSER modifier \(name): "))
        #expect(!error.text.contains("hunter"))
    }

    private static func stored(_ grants: String) throws -> UserRights {
        let grants = try grants.split(separator: " ").map { try #require(Grant(text: String($0))) }
        return try #require(UserRights(isEnabled: true, secrets: [], grants: grants))
    }

    @Test(arguments: [
        ("read:redis", "", "SUBSCRIBE a,PUBSUB CHANNELS,PING,SELECT 0", "PUBLISH a b,CONFIG SET a b,KEYS *"),
        ("write:redis", "", "PUBLISH a b,SPUBLISH a b,CONFIG SET a b", "SUBSCRIBE a,PSUBSCRIBE a,PUBSUB CHANNELS"),
        ("list:redis", "", "KEYS *,CONFIG GET a", "SUBSCRIBE a,PUBLISH a b,GET k,FLUSHDB"),
        ("read:redis", "+publish", "PUBLISH a b,PING", "SPUBLISH a b,CONFIG SET a b"),
        ("read:redis", "+config|get", "CONFIG GET a", "CONFIG SET a b"),
        ("write:redis", "+subscribe", "SUBSCRIBE a", "GET k,PSUBSCRIBE a"),
        ("", "", "", "PING,INFO"), ("", "~* &* +@all -@write", "SUBSCRIBE a,PING", "PUBLISH a b"),
        ("", "&* +@pubsub +config|set", "PUBLISH a b,SUBSCRIBE a,CONFIG SET a b", "GET k"),
        // This is how earlier releases stored `-@all +@read` and `-@all +@write`.
        ("read,list:redis read,list:redis:*", "", "GET k,KEYS *", "SUBSCRIBE a,PING,EVAL_RO x 0,SCRIPT LOAD x"),
        ("read,list:redis read,list:redis:*", "+publish", "GET k,PUBLISH a b", "SUBSCRIBE a,PING"),
        ("write:redis write:redis:*", "~*", "SET k v", "PUBLISH a b,CONFIG SET a b"),
    ])
    func commandsWithoutKeysAreAllowedAsShown(grants: String, rules: String, allowed: String, denied: String) throws {
        let rights = try Self.rights(rules, from: Self.stored(grants))
        let (keys, channels, commands) = RedisRules.shown(rights)
        for user in [rights, try Self.rights("\(keys) \(channels) \(commands)")] {
            for line in allowed.split(separator: ",") { #expect(try Self.allows(user, String(line)), "\(line)") }
            for line in denied.split(separator: ",") { #expect(try !Self.allows(user, String(line)), "\(line)") }
        }
    }

    @Test func aFurtherGrantDeniesNothing() throws {
        var rights = try Self.stored("read,list:redis")
        _ = try rights.apply(all: [.grant(try #require(Grant(text: "read,list:redis:*")))])
        #expect(try Self.allows(rights, "SELECT 1") && !Self.allows(rights, "PUBLISH a b"))
    }

    @Test func allDatabasesExtendsTheGrants() throws {
        var limited = UserRights(isEnabled: true)
        _ = try limited.apply(.grant(try #require(Grant(text: "read:redis:2"))))
        #expect(try !Self.allows(Self.rights("+@read", from: limited), "GET k"))
        let extended = try Self.rights("alldbs", from: limited)
        #expect(try Self.allows(extended, "GET k"))
        #expect(try !Self.allows(extended, "SET k v"))
        for equal in [limited, extended] {
            var rights = equal
            _ = try rights.apply(.grant(try #require(Grant(text: "write:redis:3"))))
            #expect(throws: ReplyError.self) { _ = try Self.rights("alldbs", from: rights) }
            #expect(try Self.allows(Self.rights("alldbs -@all +@write", from: rights), "SET k v"))
        }
    }

    @Test func aRotationKeepsTheOtherPassword() throws {
        var rights = try #require(UserRights(isEnabled: true, secrets: [Self.first, Self.second], grants: []))
        let new = StoredSecret.digest(ByteBuffer(repeating: 0x33, count: 32))
        let rules = try RedisRules(Self.words(">new <old"), for: rights)
        for change in try rules.changes([new], matches: [ByteBuffer(string: "old"): [Self.second]]) {
            _ = try rights.apply(change)
        }
        #expect(rights.secrets == [Self.first, new])
    }

    @Test func concurrentRemovalsDoNotRestoreEachOther() throws {
        let before = try #require(UserRights(isEnabled: true, secrets: [Self.first, Self.second], grants: []))
        var rights = before
        for line in ["!\(Self.firstHash)", "<old"] {
            let rules = try RedisRules(Self.words(line), for: before)
            for change in try rules.changes([], matches: [ByteBuffer(string: "old"): [Self.second]]) {
                let isRestricting = try rights.apply(change)
                #expect(isRestricting)
            }
        }
        #expect(rights.secrets.isEmpty)
    }

    @Test func passwordModifiersApplyInOrder() throws {
        let hash = Self.firstHash
        #expect(try Self.rights("#\(hash) !\(hash)").secrets.isEmpty)
        let rights = try Self.rights("#\(hash)")
        #expect(try Self.rights("!\(hash) #\(hash)", from: rights).secrets == [Self.first])
        #expect(throws: ReplyError.self) { try Self.rights("resetpass !\(hash)", from: rights) }
        #expect(try RedisRules(Self.words(">a <a"), for: rights).changes([Self.second]).isEmpty)
    }
}
