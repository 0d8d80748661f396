import GyreBase
import GyreHistory
import Testing

/// In each history, a lease of 3 s is acquired at the start.
@Suite struct LeaseHistoryTests {
    /// A request that begins at the given millisecond and takes 10 ms.
    private typealias Step = (began: Int64, kind: LeaseRequest.Kind, outcome: HistoryOperation.Outcome)

    private func isCorrect(_ steps: Step...) -> Bool {
        var history = LeaseHistory(clockError: .milliseconds(100))
        for (number, step) in ([self.acquire(at: 0)] + steps).enumerated() {
            let began = Instant.start.advanced(by: .milliseconds(step.began))
            let index = history.begin(LeaseRequest(step.kind, key: "k", id: "t\(number)"), by: "c", at: began)
            history.end(index, step.outcome, at: began.advanced(by: .milliseconds(10)))
        }
        return HistoryChecker().check(history.operations).isEmpty
    }

    private func acquire(at began: Int64) -> Step { (began, .acquire(.seconds(3)), .completed([.ok])) }

    private func present(at began: Int64) -> Step { (began, .get, .completed([.string("t0")])) }

    private func absent(at began: Int64) -> Step { (began, .get, .completed([.null])) }

    @Test func leaseLastsAsLongAsItsTimeToLive() {
        #expect(self.isCorrect(self.present(at: 2_800), self.acquire(at: 2_950)))
        #expect(!self.isCorrect(self.acquire(at: 1_700)))
        #expect(!self.isCorrect(self.absent(at: 2_800)))
        #expect(!self.isCorrect(self.present(at: 3_200)))
    }

    @Test func renewalAndReleaseCancelTheEarlierExpiry() {
        let renewal: Step = (1_000, .renew(.seconds(5)), .completed([.integer(1)]))
        #expect(self.isCorrect(renewal, self.present(at: 5_000), self.absent(at: 7_000)))
        #expect(!self.isCorrect(renewal, self.absent(at: 5_000)))
        let release: Step = (1_000, .release, .completed([.integer(1)]))
        #expect(self.isCorrect(release, self.acquire(at: 2_000), self.present(at: 4_000)))
    }

    @Test func failedRenewalDoesNotReviveAnExpiredKey() {
        let renewal: Step = (1_000, .renew(.seconds(1_000)), .unknown(isFenced: true))
        #expect(self.isCorrect(renewal, self.absent(at: 4_000)))
        #expect(self.isCorrect(renewal, self.present(at: 5_000)))
        #expect(!self.isCorrect(renewal, self.absent(at: 4_000), self.present(at: 5_000)))
    }

    @Test func nodesMayDisagreeOnlyAtTheMomentOfExpiry() {
        #expect(self.isCorrect(self.absent(at: 2_980), self.present(at: 3_020)))
        #expect(!self.isCorrect(self.absent(at: 1_980), self.present(at: 2_020)))
    }
}
