import GyreBase
import GyreSimulator
import Testing

/// A node reports its clock to only two peers a second, so the reports that wait for a paused node are seconds old.
@Suite("Clocks in a large cluster")
struct LargeClockTests {
    private let cluster: RedisCluster

    init() throws { self.cluster = try .large() }

    /// How far the time of a node is ahead of node 0, in milliseconds.
    private func lead(of node: Int) throws -> Int64 {
        let words = try self.cluster.ask(self.cluster.connect(node), ["TIME"]).split(separator: " ")
        let seconds = try #require(Int64(words[2]))
        let microseconds = try #require(Int64(words[4]))
        return seconds * 1_000 + microseconds / 1_000 - Int64(self.cluster.clusterTime.milliseconds)
    }

    /// The clocks of two nodes are set while a third is paused.
    @Test func wrongClocksAreNamedAndAPauseIsNotMistakenForOne() throws {
        let paused = 5
        let errors: [Int: Int64] = [3: 60_000, 7: -60_000]
        self.cluster.pause(paused, for: .seconds(30))
        for (node, milliseconds) in errors { self.cluster.moveClock(of: node, by: .milliseconds(milliseconds)) }
        try self.cluster.pass(.seconds(18))
        self.expectWarnings(of: errors, at: RedisCluster.largeNodes.filter { $0 != paused })

        try self.cluster.pass(.seconds(12))
        for _ in 0..<48 {
            try self.cluster.pass(.milliseconds(250))
            for node in [paused, 3, 7] { #expect(try abs(self.lead(of: node)) < 100, "node \(node)") }
        }
        self.expectWarnings(of: errors, at: [paused])
    }

    /// Expects that exactly these nodes have warned, once of each wrong clock and of nothing else.
    private func expectWarnings(of errors: [Int: Int64], at nodes: [Int]) {
        let warnings = self.cluster.takeClockWarnings()
        for node in RedisCluster.largeNodes {
            let subjects = warnings.filter { $0.node == node }.map { $0.subject ?? -1 }
            #expect(subjects.sorted() == (nodes.contains(node) ? errors.keys.sorted() : []), "node \(node)")
        }
        for warning in warnings {
            #expect(abs(warning.aheadMilliseconds - errors[warning.subject ?? -1, default: 0]) < 1_000, "\(warning)")
        }
    }
}
