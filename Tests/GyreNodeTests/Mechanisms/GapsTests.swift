import GyreBase
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore
import Testing

@testable import GyreNode

extension FakeHost: GapHost {
    var isRingStable: Bool { true }
    var isAwaitingRemoval: Bool { false }
    var isCheckpointing: Bool { false }
    var freeHeals: Int { 1 }

    func unreliableLeaves(of partition: Int) -> LeafSet { LeafSet() }
    func hasPendingBallotWrites(in tokens: ClosedRange<Token>) -> Bool { false }
    func mayHaveForgottenHints(for node: NodeID) -> Bool { self.hasHints }
    func nextTag() -> UInt64 { UInt64(self.sent.count) }
    func survey(_ leaves: LeafSet, of partition: Int) {}
    func tryToHeal(_ name: ObjectName, acceptingLoss: Bool) -> Bool { false }
    func compareAllPartitions() {}

    mutating func beginFetch(_ leaves: LeafSet, of partition: Int, from peer: NodeID) -> Bool {
        self.beginExchange(partition, with: peer, for: .gap)
    }
}

/// The store has lost the only record of one leaf.
@Suite final class GapsTests {
    private var host: FakeHost
    private let gaps = Gaps<FakeHost>()
    private let name: ObjectName
    private let record = FakeHost.record("lost")

    init() throws {
        self.host = try FakeHost()
        self.name = try FakeHost.name("k")
    }

    private func recover(suspect: ByteBuffer? = nil) {
        var state = RecoveredState()
        let digest = RecordDigest(of: self.record, name: self.name).rawValue
        state.gaps.leaves = [
            .init(token: self.name.token, sum: self.host.forest.salt.element(self.name.token, digest: digest))
        ]
        state.suspects = suspect.map { [SuspectRecord(name: self.name, record: $0)] } ?? []
        self.gaps.recover(state, &self.host)
    }

    /// Runs one round, in which the owners offer nothing. Those in `incomplete` have a gap themselves.
    private func runRound(incomplete: [NodeID] = []) {
        self.host.advance(.seconds(10))
        self.gaps.onTick(&self.host)
        while true {
            if case (let node, .repair(.askGaps(let tag, _, _)))? = self.host.sent.popLast() {
                self.gaps.onAnswer(
                    from: node, tag, incomplete: incomplete.contains(node) ? .all : LeafSet(), &self.host)
            } else if let (partition, peer, purpose) = self.host.begunExchanges.popLast() {
                let machine = ExchangeMachine(shape: self.host.forest.shape, partition: partition)
                let operation = ExchangeOperation(
                    peer: peer, partition: partition, purpose: purpose, machine: machine, began: .start,
                    deadline: .start)
                self.gaps.onFetched(operation, succeeded: true, &self.host)
            } else {
                return
            }
        }
    }

    private var hasRestored: Bool {
        guard case .gap(.restore)? = self.host.nextDiskReply()?.work else { return false }
        return true
    }

    @Test func aLeafClosesOnlyWhenAllOwnersVouchForIt() {
        self.recover()
        self.runRound(incomplete: [self.host.peers[1]])
        #expect(self.gaps.hasGaps)
        self.host.unreachable = [self.host.peers[0]]
        self.runRound()
        #expect(self.gaps.hasGaps)
        self.host.unreachable = []
        self.host.hasHints = true
        self.runRound()
        #expect(self.gaps.hasGaps, "a hint may still deliver a forgotten proposal")
        self.host.hasHints = false
        self.runRound()
        #expect(!self.gaps.hasGaps)
        #expect(self.gaps.hasStoredGaps, "tombstones must stay until the disk has recorded it")
    }

    @Test func aLeafWithItsEarlierSumNeedsNoOtherOwner() {
        self.recover()
        self.host.unreachable = self.host.peers
        self.host.forest.onChange(
            self.name.token, old: nil, new: RecordDigest(of: self.record, name: self.name).rawValue)
        self.runRound()
        #expect(!self.gaps.hasGaps)
    }

    @Test(arguments: [true, false])
    func aSuspectReturnsOnlyIfTheSumProvesItCurrent(isCurrent: Bool) {
        self.recover(suspect: isCurrent ? self.record : FakeHost.record("outdated"))
        for _ in 0..<2 { self.runRound(incomplete: self.host.peers) }
        #expect(self.hasRestored == isCurrent)
    }

    @Test func anOperatorEndsABlockedGap() {
        self.recover()
        for _ in 0..<5 { self.runRound(incomplete: self.host.peers) }
        #expect(self.gaps.status.shortfall == .lostRecords && self.gaps.status.isHealingBlocked)
        self.gaps.acceptLoss(at: self.host.now.instant)
        for _ in 0..<2 { self.runRound(incomplete: self.host.peers) }
        #expect(self.gaps.status == NodeStatus.Damage())
    }
}
