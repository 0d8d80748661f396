import Dispatch
import Testing

@testable import GyreBackup

@Suite("The lease of a backup", .timeLimit(.minutes(2)))
struct LeaseTermTests {
    @Test("a term is counted from the request, and a late renewal does not revive it")
    func term() {
        var term = LeaseTerm(requested: .seconds(1))
        term.renew(requested: .seconds(10), granted: .seconds(14))
        #expect(term.remaining(at: .seconds(14)) == .seconds(10))
        term.renew(requested: .seconds(23), granted: .seconds(24))
        #expect(term.remaining(at: .seconds(24)) == .zero)
    }

    @Test("a new run needs a majority and no refusal, and a renewal only a majority")
    func majority() {
        #expect(LeaseVotes(voters: 3, grants: 2).admitsNewRun)
        #expect(!LeaseVotes(voters: 4, grants: 2).isGranted)
        #expect(!LeaseVotes().isGranted)
        let disputed = LeaseVotes(voters: 7, grants: 4, refusals: [.seconds(9)])
        #expect(disputed.isGranted && !disputed.admitsNewRun)
    }

    @Test("a holder that renews is told apart from one that was killed")
    func liveHolder() {
        let votes = LeaseVotes(voters: 3, refusals: [.seconds(14), .seconds(14), .seconds(2)])
        #expect(!votes.showsLiveHolder(afterWaiting: .seconds(1)))
        #expect(votes.showsLiveHolder(afterWaiting: .seconds(3)))
    }

    @Test("the heartbeat continues while the backup blocks its thread")
    func heartbeat() async throws {
        let beaten = DispatchSemaphore(value: 0)
        func block() -> Bool { beaten.wait(timeout: .now() + .seconds(100)) == .success }
        let hasBeaten = try await Heartbeat.run(everySeconds: 1, beat: { beaten.signal() }, while: { block() })
        #expect(hasBeaten)
    }
}
