import GyreBase
import GyreMerkle
import GyreMessages
import Testing

@testable import GyreNode

extension FakeHost: RepairHost {
    var localExchangeCount: Int { self.begunExchanges.count }
    var removedNodes: [NodeID] { [] }
    var allOwnersFetch: Bool { false }
    var isFetchPaused: Bool { false }

    func isPeerRebuilding(_ node: NodeID) -> Bool { false }
    func nameOf(_ node: NodeID) -> String { "\(node)" }
    func visitExchanges(_ body: (borrowing ExchangeOperation) -> Void) {}
    func noteCompared(_ operation: ExchangeOperation) {}
    func onMissedWrite(in partition: Int, by owner: NodeID) {}
    func retireReplaced() {}
}

@Suite final class RepairsTests {
    private var host: FakeHost
    private var random = SeededRandom(seed: 1)
    private let repairs = Repairs<FakeHost>(mustRebuild: true)

    init() throws { self.host = try FakeHost() }

    /// Lets ten seconds pass, in which every exchange ends at once.
    private func run(failingWith failing: NodeID? = nil) throws {
        for _ in 0..<40 {
            self.host.advance(.milliseconds(250))
            self.repairs.onTick(random: &self.random, &self.host)
            while let (partition, peer, purpose) = self.host.begunExchanges.popLast() {
                let operation = ExchangeOperation(
                    peer: peer, partition: partition, purpose: purpose,
                    machine: ExchangeMachine(shape: self.host.forest.shape, partition: partition, copyLeavesMax: nil),
                    began: .start, deadline: .start)
                let failure: ExchangeFailure? = peer == failing ? .noAnswer : nil
                self.repairs.onExchangeOver(operation, inSync: false, failure: failure, &self.host)
            }
            try self.repairs.checkInvariants()
        }
    }

    @Test func aRebuildEndsOnlyAfterEveryOtherOwnerWasCompared() throws {
        #expect(self.repairs.isRebuilding(0))
        try self.run(failingWith: self.host.peers[1])
        #expect((0..<16).allSatisfy { self.repairs.isRebuilding($0) && self.repairs.hasBegunRebuilding($0) })
        #expect(self.host.events.isEmpty)
        try self.run()
        #expect(!self.repairs.mustRebuild)
        #expect(self.host.events == [.refilled])
    }

    @Test func noExchangeBeginsWhileClientsComeFirst() {
        self.host.mustYield = true
        self.repairs.onTick(random: &self.random, &self.host)
        #expect(self.host.begunExchanges.isEmpty)
        self.host.mustYield = false
        self.repairs.onTick(random: &self.random, &self.host)
        #expect(self.host.begunExchanges.count == self.host.options.exchange.repairMax)
    }
}
