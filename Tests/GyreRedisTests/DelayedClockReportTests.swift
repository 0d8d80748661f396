import GyreBase
import GyreSimulator
import Testing

/// A clock report that waits for a paused node looks like a clock that has gone back.
@Suite struct DelayedClockReportTests {
    /// Reports are 5 s apart, so at least one of the pauses delays them by more than a second.
    @Test(arguments: [0, 1_700, 3_400] as [Int64])
    func aLockThatIsTakenAfterAPauseHasOneHolder(startMilliseconds: Int64) throws {
        let cluster = try RedisCluster(nodes: 3, isStrict: true)
        try cluster.pass(.milliseconds(5_000 + startMilliseconds))
        cluster.pause(2, for: .milliseconds(2_800))
        try cluster.pass(.milliseconds(2_850))
        let sentAt = cluster.now
        #expect(try cluster.ask(cluster.connect(2), ["SET lock ann NX PX 3000"]) == "+OK")
        let duration = cluster.now.since(sentAt)
        try cluster.pass(.milliseconds(2_800) + -duration)
        #expect(try cluster.ask(cluster.connect(0), ["SET lock bob NX"]) == "$-1")
        try cluster.pass(.milliseconds(400) + duration)
        #expect(try cluster.ask(cluster.connect(0), ["SET lock bob NX"]) == "+OK")
        #expect(cluster.takeClockWarnings().isEmpty)
    }

    @Test func clocksThatStepBackAreFollowed() throws {
        let cluster = try RedisCluster(nodes: 3)
        try cluster.kill(0)
        try cluster.start(0)
        try cluster.pass(.seconds(6))
        #expect(try cluster.ask(cluster.connect(0), ["SET session v EX 100"]) == "+OK")
        for node in [1, 2] { cluster.moveClock(of: node, by: .seconds(-30)) }
        try cluster.pass(.seconds(1))
        #expect(try cluster.ask(cluster.connect(0), ["TTL session"]) == ":129")
        try cluster.pass(.seconds(11))
        #expect(cluster.takeClockWarnings().filter { $0.node == 0 }.map(\.subject) == [0])
    }
}
