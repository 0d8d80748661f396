import GyreSimulator
import Testing

/// What `Tests/integration/redis/test_same_replies.py` cannot compare with Redis 7.0.
@Suite("Fields with TTLs, bit fields, HyperLogLogs and SORT")
struct DataCommandTests {
    @Test func fieldsAreReadAndWrittenWithTheirTTLs() throws {
        try converse(
            """
            HSETEX h FNX PX 500 FIELDS 3 a 1 b 2 c 3 | HSETEX h FNX FIELDS 2 d 4 a 0 | HSETEX h FXX FIELDS 2 a 0 d 4 -> :1 :0 :0
            HSETEX h FXX KEEPTTL FIELDS 1 a 5 | HSETEX h FIELDS 1 b 6 | HGETEX h PERSIST FIELDS 2 c d -> :1 :1 *2 $1 3 $-1
            wait 600
            HGETALL h -> *4 $1 b $1 6 $1 c $1 3
            HSETEX h KEEPTTL FIELDS 1 a 7 | HGETEX h EX 100 FIELDS 1 b | HTTL h FIELDS 2 a b -> :1 *1 $1 6 *2 :-1 :100
            HGETEX h PXAT 1 FIELDS 1 a | HSETEX h EX 0 FIELDS 1 b 8 | HGETDEL h FIELDS 2 c c | EXISTS h -> *1 $1 7 :1 *2 $1 3 $-1 :0
            """)
    }

    @Test func aBitFieldBeyondTheLimitChangesNothing() throws {
        try converse(
            "BITFIELD k SET u8 0 65 SET u8 #33554432 1 | EXISTS k -> -TOOLARGE the data exceeds the limit of 33554432 bytes; split it across several keys :0"
        )
    }

    @Test func denseHyperLogLogsMergeIntoThatOfAllElements() throws {
        let cluster = try RedisCluster()
        let connection = cluster.connect()
        for first in stride(from: 0, to: 12_000, by: 1_000) {
            let elements = (first..<first + 1_000).map(String.init).joined(separator: " ")
            try cluster.ask(connection, ["PFADD \(first < 6_000 ? "a" : "b") \(elements)", "PFADD all \(elements)"])
        }
        try converse(
            """
            STRLEN a | STRLEN b | PFMERGE merged a b -> :12304 :12304 +OK
            BITOP XOR difference merged all | BITCOUNT difference -> :12304 :0
            """, in: cluster)
    }

    @Test(arguments: [true, false]) func sortKeepsItsPlaceInAPipeline(isAtomic: Bool) throws {
        try converse(
            """
            RPUSH l a b | SET wa 2 | SET wb 1 | SORT l BY w* GET w* | SET wb 3 -> :2 +OK +OK *2 $1 1 $1 2 +OK
            SET na x | SORT l BY w* GET n* STORE l | LINDEX l 0 -> +OK :2 $1 x
            RPUSH m 2 | SORT m | RPUSH m 1 | SORT m -> :1 *1 $1 2 :2 *2 $1 1 $1 2
            """, in: isAtomic ? RedisCluster(nodes: 3) : .loneSurvivor())
    }
}
