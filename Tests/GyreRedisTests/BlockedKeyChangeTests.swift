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

    @Test(arguments: ["SET q text", "XADD q * f v"], ["BLPOP q 0", "BLPOP other q 0"])
    func aPopKeepsWaitingWhileItsKeyHasAnotherType(write: String, pop: String) throws {
        let cluster = try RedisCluster()
        let worker = cluster.connect()
        try cluster.send(worker, pop)
        try cluster.ask(cluster.connect(), [write])
        try cluster.wait(.seconds(12))
        #expect(worker.replyCount == 0)
        try cluster.send(cluster.connect(), "DEL q", "RPUSH q job")
        #expect(worker.take() == "*2 $1 q $3 job")
    }
}
