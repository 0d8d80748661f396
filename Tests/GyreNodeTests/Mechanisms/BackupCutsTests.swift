import GyreBase
import GyreMerkle
import GyreMessages
import GyreStorage
import Testing

@testable import GyreNode

extension FakeHost: CutHost {
    var hasGaps: Bool { false }
    var canTakeCut: Bool { true }
    var stableRing: CutMessage.RingStamp? { CutMessage.RingStamp(version: 1, hash: 1) }
    var disk: DiskSpace { DiskSpace() }
    var merkleShape: MerkleShape { self.forest.shape }
    var reliableForest: MerkleForest { self.forest }

    func leastWrites() -> UInt8 { 2 }
    func noteBackupActivity() {}
}

@Suite final class BackupCutsTests {
    private var host: FakeHost
    private let cuts = BackupCuts<FakeHost>(incarnation: 0)
    private let write = StorageReply(tag: StorageTag(rawValue: 7), outcome: .kept)

    /// Begins a hold of 100 ms for another coordinator. Its view has the number 1.
    init() throws {
        self.host = try FakeHost()
        self.receive(.hold(try #require(self.host.stableRing), limitMilliseconds: 100))
    }

    private func receive(_ message: CutMessage, attempt: UInt64 = 1) {
        let coordinator = self.host.peers[0]
        self.cuts.onMessage(from: coordinator, attempt, message, &self.host)
    }

    private var lastMessage: CutMessage? {
        if case .cut(_, let message) = self.host.sent.last?.message { message } else { nil }
    }

    @Test func repliesToWritesWaitForTheRelease() throws {
        #expect(self.cuts.deferIfHolding(self.write))
        #expect(!self.cuts.deferIfHolding(StorageReply(tag: StorageTag(rawValue: 8), outcome: .absent)))
        let early = self.cuts.finishWork(&self.host)
        #expect(early.isEmpty)
        self.receive(.release(view: 1))
        #expect(self.lastMessage == .released(view: 1, wasHolding: true, pauseMicroseconds: 0))
        let released = self.cuts.finishWork(&self.host)
        #expect(released.map(\.tag) == [self.write.tag])
        try self.cuts.checkInvariants()
    }

    @Test func aHoldEndsAtItsLimitAndIsThenNotConfirmed() {
        self.host.advance(.milliseconds(100))
        self.cuts.onTick(&self.host)
        #expect(!self.cuts.deferIfHolding(self.write))
        self.receive(.release(view: 1))
        #expect(self.lastMessage == .released(view: 1, wasHolding: false, pauseMicroseconds: 100_000))
    }

    @Test func aSecondHoldIsRefused() throws {
        self.receive(.hold(try #require(self.host.stableRing), limitMilliseconds: 100), attempt: 2)
        #expect(self.lastMessage == .refused(.busy))
        #expect(self.cuts.openViewCount == 1)
    }
}
