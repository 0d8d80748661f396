import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore
import Testing

@testable import GyreNode

extension FakeHost: HandoffHost {
    func withoutExpiredValues(_ record: ByteBuffer, of name: ObjectName) -> ByteBuffer? {
        RecordRules.collected(record, expiredBefore: self.now.wall, datedSince: nil, retires: false, name: name)
    }

    var ringGeneration: UInt64 { 1 }

    func allOwners(of token: Token) -> [NodeID] { [self.me] + self.peers }
    func sequencesOfPuts(from client: UInt64) -> Set<UInt64> { [] }
    func drawTemporaryAuthor() -> NodeID { NodeID(rawValue: 100 + UInt64(self.sent.count)) }
    func noteHintStored() {}
    mutating func noteCorruptHint() { self.counters.corruptRecords += 1 }
    func mergeHint(_ record: ByteBuffer, of name: ObjectName, delivery: UInt64) {}
    func writeNothing(to name: ObjectName, as id: RequestID) {}
}

@Suite final class HintedHandoffTests {
    private var host: FakeHost
    private var handoff: HintedHandoff<FakeHost>
    private let name: ObjectName
    private let target: NodeID

    init() throws {
        let host = try FakeHost()
        self.host = host
        self.handoff = HintedHandoff(RecoveredState(), host.options, me: host.me, incarnation: 1, client: 1)
        self.name = try FakeHost.name("k")
        self.target = host.peers[0]
    }

    private func tick(after span: TimeSpan = .seconds(1)) throws {
        self.host.advance(span)
        self.handoff.expireDeliveries(&self.host)
        self.handoff.onTick(&self.host)
        while let (work, outcome) = self.host.nextDiskReply() {
            if case .hint(let work) = work { self.handoff.onDiskReply(work, outcome, &self.host) }
            try self.handoff.checkInvariants()
        }
    }

    private func missWrite() throws {
        self.handoff.noteMissed(FakeHost.record("v"), of: self.name, by: self.target, &self.host)
        try self.tick()
    }

    @Test func aHintIsDroppedOnlyAfterItsTargetHasStoredIt() throws {
        self.host.unreachable = [self.target]
        try self.missWrite()
        try self.tick()
        #expect(self.handoff.hasHints(for: self.target))
        #expect(self.host.sent.isEmpty)

        self.host.unreachable = []
        try self.tick()
        let author = self.handoff.fallbackAuthor(for: self.target, &self.host)
        self.handoff.onDelivered(
            to: self.target, try #require(self.handoff.deliveryTags.first), .overloaded, &self.host)
        try self.tick()
        #expect(self.host.sent.map(\.to) == [self.target, self.target])
        #expect(self.host.testDisk.hint(self.name, for: self.target) != nil)

        self.handoff.onDelivered(to: self.target, try #require(self.handoff.deliveryTags.first), .durable, &self.host)
        for _ in 0..<2 { try self.tick() }
        #expect(self.host.testDisk.hint(self.name, for: self.target) == nil)
        #expect(!self.handoff.hasUndeliveredWrites)
        let nextAuthor = self.handoff.fallbackAuthor(for: self.target, &self.host)
        #expect(nextAuthor != author)
    }

    /// A gap stays open while `mayHaveForgottenHints` is true.
    @Test(arguments: [true, false])
    func aHintInAGapMayBeForgottenUntilAnOwnerHasStoredIt(isStoredLocally: Bool) throws {
        self.host.unreachable = [self.target]
        try self.missWrite()
        self.handoff = HintedHandoff(
            self.host.testDisk.engine.recovered, self.host.options, me: self.host.me, incarnation: 2, client: 2)
        self.host.hasGap = true
        self.host.unreachable = []

        func deliver(locally local: ReplicateOutcome, remotely remote: ReplicateOutcome?) throws {
            try self.tick()
            let tag = try #require(self.handoff.deliveryTags.first)
            self.handoff.onDelivered(to: self.host.me, tag, local, &self.host)
            if let remote {
                self.handoff.onDelivered(to: self.target, tag, remote, &self.host)
            } else {
                try self.tick(after: self.host.options.handoff.timeout)
            }
        }

        for remote in [ReplicateOutcome.overloaded, nil] {
            try deliver(locally: .overloaded, remotely: remote)
            #expect(self.handoff.mayHaveForgottenHints(for: self.target))
        }

        try deliver(locally: isStoredLocally ? .durable : .overloaded, remotely: isStoredLocally ? nil : .durable)
        try self.tick(after: .zero)
        #expect(!self.handoff.mayHaveForgottenHints(for: self.target))
        #expect((self.host.testDisk.hint(self.name, for: self.target) != nil) == isStoredLocally)
    }

    @Test(arguments: [true, false])
    func anExpiredValueInAHintBecomesATombstoneThatIsDelivered(isAwayForLong: Bool) throws {
        var siblings = Siblings()
        let version = Version(
            dot: Dot(node: self.host.me, counter: 1), time: .zero, expiry: WallTime(milliseconds: 1), metadata: .none,
            value: ByteBuffer(string: "session"))
        siblings.put(version, seen: .overwrite)
        self.host.unreachable = [self.target]
        self.handoff.noteMissed(siblings.encoded, of: self.name, by: self.target, &self.host)
        for _ in 0..<3 { try self.tick(after: isAwayForLong ? self.host.options.deletion.expiryDelay : .zero) }
        let stored = self.host.testDisk.engine.hints(for: self.target).map(\.stored)
        guard case .present(let hint)? = stored.first else {
            Issue.record("the hint is gone")
            return
        }
        #expect(hint.versionCount == (isAwayForLong ? 0 : 1))

        self.host.unreachable = []
        try self.tick()
        guard case .replicate(_, _, let record, _, _)? = self.host.sent.first?.message else {
            Issue.record("the hint was not delivered")
            return
        }
        let delivered = try Siblings(encoded: record)
        #expect(delivered.versions.isEmpty)
        #expect(delivered.context == siblings.context)
    }

    @Test func aRefusedHintLeadsToAComparison() throws {
        self.host.testDisk = TestDisk(hintBytesMax: 1)
        try self.missWrite()
        #expect(!self.handoff.hasHints)
        #expect(self.handoff.hasUndeliveredWrites)
        self.handoff.compareMissedWrites(&self.host)
        #expect(self.host.begunExchanges.map(\.partition) == [self.host.ring.partition(of: self.name.token).index])
        #expect(self.host.begunExchanges.map(\.peer) == [self.target])
    }

    @Test func aJournalIsQueuedOnceAndCaughtUpAfterADelay() throws {
        for _ in 0..<2 { self.handoff.scheduleCatchUp(of: self.name, for: self.target, &self.host) }
        try self.tick(after: .milliseconds(900))
        #expect(self.handoff.backlogs([], self.host).map(\.count) == [1])
        try self.tick(after: .milliseconds(100))
        try self.tick(after: .zero)
        #expect(!self.handoff.hasUndeliveredWrites)
    }
}
