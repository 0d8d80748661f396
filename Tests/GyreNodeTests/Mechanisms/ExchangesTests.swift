import GyreBase
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore
import Testing

@testable import GyreNode

extension FakeHost: ExchangeHost {
    func hasGap(in partition: Int) -> Bool { false }
    var inFlight: Int { 0 }
    var lastTick: Instant { self.now.instant }
    var mustDelayTransfer: Bool { false }

    func isTreeDamaged(_ partition: Int) -> Bool { false }
    func suspect(_ leaf: LeafID) {}
    func noteChange(_ change: RecordChange?, of name: ObjectName) {}
    func usesBallots(in bucket: ByteBuffer) -> Bool { false }
    func answerAfterTransactions(_ question: Gate.Question, about tokens: ClosedRange<Token>) {}
    func baseOwners(of partition: Int) -> ArraySlice<NodeID> { [self.me] + self.peers[...] }
    func isFirstFetch(_ partition: Int, for purpose: ExchangePurpose) -> Bool { false }
    func chargeTransfer(keys: Int) {}
    func visit(_ step: RingStep) {}
    func takesListing(for region: UInt64) -> Bool { true }
    func sendDiffering(_ names: [ObjectName], to region: UInt64) {}

    /// The disk is full.
    func mergeRecords(_ records: some Swift.Collection<NamedRecord>, from source: MergeSource) -> MergeAdmission {
        .diskFull
    }

    mutating func onExchangeOver(_ operation: ExchangeOperation, inSync: Bool, failure: ExchangeFailure?) {
        self.endedExchanges.append((inSync, failure))
    }
}

@Suite final class ExchangesTests {
    private var host: FakeHost
    private let exchanges: Exchanges<FakeHost>
    private let peer: NodeID

    init() throws {
        let host = try FakeHost()
        self.host = host
        self.exchanges = Exchanges(incarnation: 1, options: host.options.exchange)
        self.peer = host.peers[0]
    }

    private func begin() throws -> UInt64 {
        _ = self.exchanges.begin(0, with: self.peer, for: .round, &self.host)
        return try #require(self.exchanges.localTags.first)
    }

    @Test func onlyTheAnswerToTheCurrentQuestionEndsAnExchange() throws {
        let tag = try self.begin()
        let other = self.host.peers[1]
        self.exchanges.onAnswer(from: other, tag, 1, .same, &self.host)
        self.exchanges.onAnswer(from: self.peer, tag, 2, .same, &self.host)
        #expect(self.exchanges.isInFlight(tag))
        self.exchanges.onAnswer(from: self.peer, tag, 1, .same, &self.host)
        #expect(self.host.endedExchanges.map(\.inSync) == [true])
        #expect(!self.exchanges.isInFlight(tag))
    }

    @Test func anUnansweredExchangeFailsAtItsDeadline() throws {
        _ = try self.begin()
        let timeout = self.host.options.exchange.rootTimeout
        self.host.advance(timeout)
        self.exchanges.expire(&self.host)
        #expect(self.host.endedExchanges.map(\.failure) == [.noAnswer])
    }

    @Test func recordsThatCannotBeMergedAreRefusedAndLeaveNoState() throws {
        let record = NamedRecord(name: try FakeHost.name("k"), record: FakeHost.record("v"))
        self.exchanges.onQuestion(from: self.peer, 9, 1, 0, .merge([record]), &self.host)
        #expect(self.host.sent.map(\.message) == [.exchanged(tag: 9, step: 1, .overloaded)])
        #expect(self.exchanges.servedTags.isEmpty)
        try self.exchanges.checkInvariants(mergesInFlight: 0)
    }

    @Test func slowClientsLeaveExchangesATenthOfEachSecond() {
        for _ in 0..<16 { self.exchanges.noteClientWrite(latency: .milliseconds(100)) }
        #expect(!self.exchanges.mustYield(self.host))
        self.host.advance(.milliseconds(100))
        #expect(self.exchanges.mustYield(self.host))
    }
}
