import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("What nodes say about full disks is frozen")
struct DiskNeedFrameTests {
    private let id = TransactionID(coordinator: NodeID(rawValue: 1), number: 2)
    private let record = ByteBuffer(string: "r")
    private let name: ObjectName

    init() throws { self.name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k")) }

    private func forward(_ need: DiskNeed) -> PeerMessage {
        var put = PutRequest(id: RequestID(client: 1, sequence: 2), name: self.name, seen: .blind, value: self.record)
        put.diskNeed = need
        return .forward(tag: 1, timeoutMilliseconds: 2, .put(put))
    }

    private func check(_ message: PeerMessage, endsWith golden: String) throws {
        var bytes = ByteBuffer()
        try FrameEncoder.encode(message, into: &bytes)
        let text = bytes.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        #expect(text.hasSuffix(golden.filter { $0 != " " }))
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(bytes)
        #expect(try decoder.next() == .peer(message))
    }

    @Test func aPutHasItsNeedAmongItsFlags() throws {
        try self.check(self.forward(.update), endsWith: "0162016b 03 08 00 00 0000 0172")
        try self.check(self.forward(.removal), endsWith: "0162016b 03 10 00 00 0000 0172")
    }

    @Test func copiesEndWithTheirNeed() throws {
        try self.check(
            .replicate(tag: 1, name: self.name, record: self.record, need: .removal), endsWith: "0162016b 0172 02")
        let parties = Parties(holders: [], deciders: [])
        let records = [NamedRecord(name: self.name, record: self.record)]
        try self.check(
            .transaction(self.id, .prepare(grant: 7, parties, records, need: .update)), endsWith: "0162016b 0172 01")
    }

    @Test func aFullHolderSendsItsFreeSpaceAfterItsDot() throws {
        let dot = Dot(node: NodeID(rawValue: 8), counter: 9)
        let room = DiskRoom(freeBytes: 3, sizeBytes: 4)
        try self.check(
            .transaction(self.id, .locked(round: 1, count: 2, grant: 7, dot: dot, fullDisk: room)),
            endsWith: "0000000000000009 0000000000000008 0000000000000003 0000000000000004")
    }
}
