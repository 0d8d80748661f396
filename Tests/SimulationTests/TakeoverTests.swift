import GyreSimulator
import TestSize
import Testing

/// Takeovers in which the old node returns. Every run checks that its strict history is linearizable.
@Suite struct Takeovers {
    @Test(arguments: TakeoverRule.allCases)
    func noWriteIsLost(rule: TakeoverRule) throws {
        let violation = try TakeoverTrial(seed: 1).run(rule, isBroken: false)
        #expect(violation == nil, "\(String(describing: violation))")
    }

    @Test(arguments: TakeoverRule.allCases)
    func aBrokenRuleIsCaught(rule: TakeoverRule) throws {
        let violation = try TakeoverTrial(seed: 1).run(rule, isBroken: true)
        #expect(violation?.invariant == "INV 35", "\(String(describing: violation))")
    }

    /// The new nodes must end up as owners without an operator.
    @Test(arguments: TestSize.choose(short: [0, 2_400], long: Array(stride(from: Int64(0), through: 2_400, by: 40))))
    func waitingNodesTakeOverByThemselves(delay: Int64) throws {
        let trial = try TakeoverTrial(seed: UInt64(delay + 1), spareCount: 2, isAutomatic: true)
        let crashes = delay % 200 != 0
        let isKept = try trial.returnOldNode(afterMilliseconds: delay, crashes: crashes)
        if delay == 0 || delay == 2_400 { #expect(isKept == (delay == 0)) }
    }

    /// A takeover of these few keys lasts less than two seconds.
    @Test(arguments: [1, 2], [false, true])
    func theOldNodeReturnsAtAnyMoment(spares: Int, crashes: Bool) throws {
        var outcomes: Set<Bool> = []
        for delay in TestSize.choose(short: [0, 500], long: Array(stride(from: 0, to: 2_000, by: 20))) + [4_000] {
            let trial = try TakeoverTrial(seed: UInt64(delay + spares), spareCount: spares)
            #expect(throws: Never.self, "after \(delay) ms") {
                outcomes.insert(try trial.returnOldNode(afterMilliseconds: Int64(delay), crashes: crashes))
            }
        }
        #expect(outcomes == [false, true], "the old node must return both before and after the end")
    }
}
