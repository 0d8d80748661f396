import GyreSimulator
import Testing

/// `Tests/integration/redis/test_member_order.py` compares the same commands with a real Redis.
@Suite("The order of members of small collections")
struct MemberOrderTests {
    @Test func integerSetsAreListedInNumericOrder() throws {
        let ordered = "*4 $2 -3 $1 2 $1 9 $2 10"
        try converse(
            """
            SADD s 10 9 -3 2
            SMEMBERS s -> \(ordered)
            SSCAN s 0 COUNT 1 -> *2 $1 0 \(ordered)
            SINTER s s -> \(ordered)
            SUNION s none -> \(ordered)
            SDIFF s none -> \(ordered)
            SRANDMEMBER s 4 -> \(ordered)
            SORT s BY nosort DESC -> \(ordered)
            SORT s BY nosort LIMIT 1 2 -> *2 $1 2 $1 9
            EVAL "SMEMBERS KEYS[1]" 1 s -> *1 \(ordered)
            EVAL "SORT KEYS[1] BY nosort" 1 s -> *1 *4 $2 -3 $2 10 $1 2 $1 9
            SPOP s 9 -> \(ordered)
            """)
    }

    @Test(arguments: ["x", "09", "9223372036854775808"])
    func oneOtherMemberGivesTheOrderOfBytes(member: String) throws {
        let cluster = try RedisCluster()
        let reply = try cluster.ask(cluster.connect(), ["SADD s 10 2 \(member)", "SMEMBERS s"])
        #expect(reply.contains("$2 10 $1 2"))
    }

    @Test func smallSortedSetsAreScannedByScore() throws {
        try converse(
            """
            ZADD z 2 a 1 c 1 b -inf d
            ZSCAN z 0 COUNT 1 -> *2 $1 0 *8 $1 d $4 -inf $1 b $1 1 $1 c $1 1 $1 a $1 2
            ZSCAN z 0 MATCH [ab] -> *2 $1 0 *4 $1 b $1 1 $1 a $1 2
            ZRANDMEMBER z 4 -> *4 $1 a $1 c $1 b $1 d
            """)
    }
}
