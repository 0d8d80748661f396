import GyreBase
import GyreMessages
import GyreRedis
import NIOCore
import TestSize
import Testing

/// `Tests/integration/cluster/test_access.py` tries lines of rules on a real node.
@Suite("What rules leave to a user")
struct AllowanceTests {
    private static func words(_ text: String) -> [ByteBuffer] {
        text.split(separator: " ").map { ByteBuffer(substring: $0) }
    }

    /// The user that these lines of `ACL SETUSER` make, one after the other.
    private static func rights(_ lines: String...) throws -> UserRights {
        var rights = UserRights(isEnabled: true)
        for line in lines {
            _ = try rights.apply(all: RedisRules(Self.words(line), for: rights).changes([]))
        }
        return rights
    }

    private static func allowance(_ rights: UserRights) throws -> Allowance {
        Allowance(.user(try UserName("ada")), rights)
    }

    /// The commands that are allowed with all arguments alike.
    private static func allowed(_ rights: UserRights, _ argument: String) throws -> Set<String> {
        let allowance = try Self.allowance(rights)
        let commands = CommandTable.all.filter { command in
            let head =
                ["xread": "xread STREAMS", "xreadgroup": "xreadgroup GROUP g c STREAMS"][command.name] ?? command.name
            let all = (1...7).map { Arguments(Self.words(head + String(repeating: " \(argument)", count: $0))) }
            let arguments = all.last { !command.keys(in: $0).isEmpty } ?? all[0]
            return allowance.refusal(of: command, arguments, in: ByteBuffer(string: "redis")) == nil
        }
        return Set(commands.map(\.name))
    }

    @Test func noCommandGetsPastAKeyPattern() throws {
        let left = try Self.allowed(Self.rights("~mine:* +@all"), "1")
        let ofKeys = CommandTable.all.filter { $0.permissions != nil && left.contains($0.name) }.map(\.name)
        // These leave out what the user does not see.
        #expect(Set(ofKeys) == ["scan", "keys", "randomkey", "dbsize"])
    }

    @Test(arguments: [
        ("~my*", "SORT my BY nosort GET # STORE my2", true), ("~my*", "SORT my STORE my2 STORE other", false),
        ("~my*", "SORT my BY my*", false), ("~my*", "SORT_RO my GET *->secret", false),
        ("~my* %R~*", "SORT my BY * STORE my2", true), ("%R~*", "SORT my GET *", true),
        ("%R~*", "SORT my STORE my", false),
        ("%R~my", "GEORADIUS my 1 1 1 km", true), ("~my", "GEORADIUS my 1 1 1 km STOREDIST other", false),
        ("~my", "BITOP OR my other", false), ("%R~my", "MOVE my 1", false),
    ])
    func keysThatOptionsNameAreUnderTheRules(rules: String, command: String, isAllowed: Bool) throws {
        let arguments = Arguments(Self.words(command))
        let row = try #require(CommandTable.find(Keyword(arguments[0])))
        let refusal = try Self.allowance(Self.rights(rules + " +@all")).refusal(
            of: row, arguments, in: ByteBuffer(string: "redis"))
        #expect((refusal == nil) == isAllowed)
    }

    @Test(arguments: [
        ("gyre:list-segments", "0123456789abcdef/0123456789abcdef", false, false),
        ("gyre:list-segments", "0123456789abcdef", false, false), ("gyre", "restored/1/0", false, false),
        ("gyre", "other", true, true), ("redis:functions", "libraries", true, false),
        ("redis:scripts", "0a", true, false), ("carts", "restored/1/0", true, true),
    ])
    func patternsDoNotOpenInternalBuckets(bucket: String, key: String, mayRead: Bool, mayWrite: Bool) throws {
        let bucket = ByteBuffer(string: bucket)
        let key = ByteBuffer(string: key)
        func allowance(_ rules: String) throws -> Allowance {
            var rights = try Self.rights(rules)
            _ = try rights.apply(.grant(Grant([.read, .write, .list], on: .all)))
            return try Self.allowance(rights)
        }
        let limited = try allowance("~0* ~restored/* ~lib* +@all")
        #expect((limited.objection(to: .bucket(.read, bucket), key: key) == nil) == mayRead)
        #expect((limited.objection(to: .bucket(.write, bucket), key: key) == nil) == mayWrite)
        #expect(limited.visible([key], in: bucket) == (mayRead ? [key] : []))
        if !mayWrite { #expect(limited.objection(to: .bucket([.write, .list], bucket)) != nil) }
        let reader = try allowance("~0* %R~* +@all")
        #expect(reader.objection(to: .bucket(.read, bucket), key: key) == nil)
        #expect((reader.objection(to: .bucket(.write, bucket), key: key) == nil) == mayWrite)
        #expect(try allowance("~* &news +@all").objection(to: .bucket([.read, .write], bucket), key: key) == nil)
    }

    @Test(.enabled(if: TestSize.isLong))
    func aSingleCommandBringsNoOtherOne() throws {
        let first: Set = ["auth", "hello", "quit", "reset"]
        for name in try Self.allowed(Self.rights("~* &* +@all"), "1") {
            #expect(try Self.allowed(Self.rights("~* &* +\(name)"), "1") == first.union([name]), "\(name)")
        }
    }

    @Test func linesMayComeOneByOne() throws {
        #expect(try Self.rights("~*", "+@read") == Self.rights("~* +@read"))
        #expect(try Self.rights("~* &* +@all").rules.isEmpty)
        #expect(try Self.rights("+get", "+set", "~a*", "~b*") == Self.rights("~a* ~b* +get +set"))
        #expect(try Self.rights("~* &* +@all", "~a*").rules.words == ["~a*"])
    }

    @Test func rulesThatMetAllowNothingThatOneOfThemRefuses() throws {
        let all = try [
            "~* &* +@all", "~1 +@all", "~1 ~2 &1 +@all", "~2 resetchannels +@all", "%R~1 +@all", "~* +get +set",
            "~* +get +del",
            "~* +@all -@dangerous", "~* +@all -@dangerous +info", "~* +@all -@string +get", "~* +@all -get",
            "~* +@read",
        ].map { try Self.rights($0) }
        let allowed = try all.map { try Self.allowed($0, "1") }
        for (first, mine) in all.enumerated() {
            #expect(mine.common(with: mine) == mine)
            for (second, theirs) in all.enumerated() {
                let both = try Self.allowed(mine.common(with: theirs), "1")
                #expect(both.isSubset(of: allowed[first].intersection(allowed[second])), "\(first) \(second)")
                if first == 0 { #expect(both == allowed[second]) }
            }
        }
    }

    @Test(arguments: [
        ("news", "x", true), ("other", "x", false), ("__keyspace@0__:mine:1", "del", true),
        ("__keyspace@0__:other", "mine:1", false), ("__keyevent@15__:del", "mine:1", true),
        ("__keyevent@0__:mine:1", "other", false), ("__keyevent@16__:del", "mine:1", false),
        ("__keyspace@", "mine:1", false),
    ])
    func aMessageNeedsItsChannelAndItsKey(channel: String, message: String, isHeard: Bool) throws {
        let allowance = try Self.allowance(Self.rights("~mine:* &news &__key* +@read"))
        #expect(allowance.hears(ByteBuffer(string: message), on: ByteBuffer(string: channel)) == isHeard)
    }
}
