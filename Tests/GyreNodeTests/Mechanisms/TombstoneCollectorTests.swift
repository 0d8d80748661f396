import GyreBase
import GyreMessages
import GyreRing
import GyreStorage
import Testing

@testable import GyreNode

extension FakeHost: TombstoneHost {
    /// Another node leads the rounds.
    var collectors: [NodeID] { self.peers + [self.me] }
    var collectionView: UInt64 { 1 }
    var ringsOfAllRegions: [Ring] { [self.ring] }
    var mayCollect: Bool { true }
    var tagsHoldingReceivedRecords: [UInt64] { [] }
    var diskWorkTags: [UInt64] { [] }
    var canSendToOtherRegions: Bool { false }

    func isRemote(_ node: NodeID) -> Bool { false }
    func canTell(_ node: NodeID) -> Bool { true }
    func offer(_ entry: ListedObject) -> RoundEntry? { nil }
    func tryToJoinSiblings(of entry: RoundEntry, isLedHere: Bool) -> Bool { false }
    func noteRemoved(_ tombstone: ListedTombstone) {}
    func sendToOtherRegions(_ names: [ObjectName]) {}
}

@Suite final class TombstoneCollectorTests {
    private var host: FakeHost
    private let collector = TombstoneCollector<FakeHost>(incarnation: 0)
    private let marker = TombstoneMessage.marker(round: 1)

    init() throws {
        self.host = try FakeHost()
        self.receive(.list(round: 1, view: 1, from: Token(rawValue: 0), countMax: 10))
    }

    private func receive(_ message: TombstoneMessage, from peer: Int = 0) {
        let sender = self.host.peers[peer]
        self.collector.onMessage(from: sender, message, &self.host)
    }

    /// The messages that a few ticks cause.
    private func tick() throws -> [TombstoneMessage] {
        self.host.sent = []
        for _ in 0..<4 { self.collector.onTick(&self.host) }
        try self.collector.checkInvariants()
        return self.host.sent.compactMap { if case .tombstones(let message) = $0.message { message } else { nil } }
    }

    @Test func theMarkerWaitsForEarlierOperationsAndForHints() throws {
        self.host.tagsHoldingRecords = [5]
        self.receive(.finish(round: 1, marks: []))
        #expect(try self.tick() == [])
        // An operation that began later is not waited for.
        self.host.tagsHoldingRecords = [6]
        self.host.hasHints = true
        #expect(try self.tick() == [])
        self.host.hasHints = false
        #expect(try self.tick() == [self.marker, self.marker])
    }

    @Test(arguments: [false, true])
    func aMemberConfirmsAfterAllMarkersUnlessItHasStoredAHint(storesHint: Bool) throws {
        self.receive(.finish(round: 1, marks: []))
        self.receive(self.marker)
        #expect(try self.tick() == [self.marker, self.marker])
        if storesHint { self.collector.noteHintStored() }
        self.receive(self.marker, from: 1)
        #expect(try self.tick() == [storesHint ? .refused(round: 1) : .quiet(round: 1)])
    }
}
