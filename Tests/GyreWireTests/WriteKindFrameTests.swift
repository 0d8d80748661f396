import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("The bytes of conditional and delegable writes are frozen")
struct WriteKindFrameTests {
    private static let idAndName = "0000000000000001 0000000000000002 0162016b"
    private let put: PutRequest

    init() throws {
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        self.put = PutRequest(
            id: RequestID(client: 1, sequence: 2), name: name, seen: .blind, value: ByteBuffer(string: "r"))
    }

    private func forward(_ request: ClientRequest) -> PeerMessage { .forward(tag: 1, timeoutMilliseconds: 2, request) }

    private func check(_ request: ClientRequest, is golden: String) throws {
        var bytes = ByteBuffer()
        try FrameEncoder.encode(self.forward(request), into: &bytes)
        let text = bytes.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        #expect(text.hasSuffix(golden.filter { $0 != " " }))
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(bytes)
        #expect(try decoder.next() == .peer(self.forward(request)))
    }

    @Test func aConditionalPutHasItsOwnKind() throws {
        var put = self.put
        put.ifUnchanged = true
        try self.check(.put(put), is: "26 \(Self.idAndName) 03 00 00 00 0000 0172")
    }

    @Test func anExactExpiryPrecedesTheTTL() throws {
        let lifetime = "feffffffffffffffff01 7f 64"
        var put = self.put
        put.timeToLiveMilliseconds = 100
        put.exactExpiry = WallTime(milliseconds: 127)
        try self.check(.put(put), is: "\(Self.idAndName) 03 02 00 00 \(lifetime) 0000 0172")

        var write = ClientCommit.Write(put.name, value: put.value, timeToLiveMilliseconds: 100)
        write.exactExpiry = put.exactExpiry
        let commit = ClientRequest.admin(.transact(ClientCommit(reads: [], writes: [write])))
        try self.check(commit, is: "21 00 01 0162016b 01 01 \(lifetime) 0000 0172")
    }

    @Test func delegableWritesHaveTheirOwnKinds() throws {
        let put = ClientRequest.put(self.put)
        let delete = ClientRequest.delete(DeleteRequest(id: self.put.id, name: self.put.name, seen: .blind))
        try self.check(put.delegable(true), is: "27 \(Self.idAndName) 03 00 00 00 0000 0172")
        try self.check(delete.delegable(true), is: "28 \(Self.idAndName) 03 00 00")
    }
}
