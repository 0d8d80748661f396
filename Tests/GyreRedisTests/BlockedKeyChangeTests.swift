import GyreBase
import GyreSimulator
import Testing

@Suite("Blocked clients whose keys are replaced")
struct BlockedKeyChangeTests {
    @Test func aConsumerFailsWhenItsStreamIsFlushed() throws {
        let cluster = try RedisCluster()
        let consumer = cluster.connect()
        try cluster.send(consumer, "XGROUP CREATE s g $ MKSTREAM", "XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
        #expect(consumer.take() == "+OK")
        try cluster.ask(cluster.connect(), ["FLUSHDB"])
        try cluster.wait(.milliseconds(100))
        #expect(consumer.take().hasPrefix("-NOGROUP"))
    }

    /// The first pop leaves the node with a recent observation that the keys are empty.
    @Test func aPopFailsOnAKeyThatHasJustBecomeAString() throws {
        try converse(
            """
            BLPOP a b 0.01 -> *-1
            SET b text -> +OK
            BLPOP a b 5 -> -WRONGTYPE Operation against a key holding the wrong kind of value
            """)
    }
}
