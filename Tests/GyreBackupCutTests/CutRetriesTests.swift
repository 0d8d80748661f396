import GyreBackupCut
import GyreBase
import GyreMessages
import Testing

@Suite struct CutRetriesTests {
    private let nodes = (1...3).map { NodeID(rawValue: $0) }

    private func late(_ nodes: [NodeID]) -> CutReport {
        var report = CutReport(.late)
        report.late = nodes
        report.pauseMicroseconds = 40_000
        return report
    }

    @Test func theLimitDoublesFromTheFourthAttemptAndThenTheLateNodeIsExcluded() {
        var retries = CutRetries()
        for limit: UInt32 in [50, 50, 50, 100, 200, 400, 800] {
            #expect(retries.request == .take(limitMilliseconds: limit, excluded: []))
            let verdict = retries.judge(
                self.late([self.nodes[2]]), memberCount: 3, responsive: self.nodes, elapsed: .zero)
            #expect(verdict == .retry)
        }
        #expect(retries.request == .take(limitMilliseconds: 800, excluded: [self.nodes[2]]))
        #expect(retries.attempts == 7)
        #expect(retries.pauseMicroseconds == 40_000)
    }

    @Test func aLateMajorityIsNeverExcluded() {
        var retries = CutRetries()
        let verdicts = (0..<10).map { _ in
            retries.judge(self.late(Array(self.nodes[1...])), memberCount: 3, responsive: self.nodes, elapsed: .zero)
        }
        #expect(verdicts.map { $0 == .retry } == Array(repeating: true, count: 9) + [false])
        #expect(verdicts.last != .accept)
        #expect(retries.request == .take(limitMilliseconds: 800, excluded: []))
    }

    @Test func waitingRaisesNoLimitAndEnds() {
        var retries = CutRetries()
        let verdicts = [1, 2, 3, 4, 599, 600].map {
            retries.judge(CutReport(.ringChanging), memberCount: 3, responsive: self.nodes, elapsed: .seconds($0))
        }
        #expect(verdicts.map { $0 == .retry } == [true, true, true, true, true, false])
        #expect(retries.request == .take(limitMilliseconds: 50, excluded: []))
        #expect(retries.attempts == 0)
    }

    @Test func aCoordinatorThatMissesWNodesIsReplacedOnlyIfTheyAreUp() {
        var retries = CutRetries()
        var report = CutReport(.taken)
        report.views = self.nodes[..<2].map { CutReport.View(node: $0, number: 1) }
        report.absent = [self.nodes[2]]
        var verdicts = [retries.judge(report, memberCount: 3, responsive: self.nodes, elapsed: .zero)]
        report.leastWrites = 1
        verdicts.append(retries.judge(report, memberCount: 3, responsive: Array(self.nodes[..<2]), elapsed: .zero))
        verdicts.append(retries.judge(report, memberCount: 3, responsive: self.nodes, elapsed: .zero))
        #expect(verdicts == [.accept, .accept, .retry])
    }

    @Test func anIsolatedCoordinatorIsReplaced() {
        var retries = CutRetries()
        var report = CutReport(.taken)
        report.views = [CutReport.View(node: self.nodes[0], number: 1)]
        report.absent = Array(self.nodes[1...])
        let verdicts = (0..<3).map { _ in retries.judge(report, memberCount: 3, responsive: self.nodes, elapsed: .zero)
        }
        #expect(verdicts == [.retry, .retry, .accept])
    }
}
