import GyreBase
import GyreMessages
import GyreRing
import GyreWire
import NIOCore
import Testing

@Suite("The bytes of cluster IDs are frozen")
struct ClusterIDFormatTests {
    private let id = ClusterID(rawValue: 0x0102_0304_0506_0708)
    private let idBytes: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8]
    private let owners = [RingMember(node: NodeID(rawValue: 9))]

    private var welcome: Welcome {
        Welcome(
            protocolVersion: 29, cluster: "c", node: NodeID(rawValue: 9), region: "eu", clusterID: self.id,
            missingOwner: "n1")
    }

    private func ring(_ bytes: [UInt8]) throws -> RingState {
        var reader = ByteReader(ByteBuffer(bytes: bytes))
        return try RingState(decoding: &reader)
    }

    @Test func aWelcomeHasItsBytes() throws {
        let parts: [[UInt8]] = [
            [4, 0, 29, 1, 0x63], [0, 0, 0, 0, 0, 0, 0, 9], self.idBytes, [2, 0x65, 0x75], [2, 0x6E, 0x31],
        ]
        let frame = Frame.helloReply(HelloReply(self.welcome))
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, into: &bytes)
        #expect(bytes == sealedFrame(kind: 2, payload: Array(parts.joined())))
        var decoder = FrameDecoder()
        decoder.append(bytes)
        #expect(try decoder.next() == frame)
    }

    @Test func aWelcomeUsesTheShortestFormThatHasItsFields() {
        var welcome = self.welcome
        welcome.clusterID = nil
        #expect(HelloReply(welcome) == .welcomeWithID(welcome))
        welcome.missingOwner = nil
        #expect(
            HelloReply(welcome) == .welcomeInRegion(protocolVersion: 29, cluster: "c", node: welcome.node, region: "eu")
        )
        welcome.region = nil
        #expect(HelloReply(welcome) == .welcome(protocolVersion: 29, cluster: "c", node: welcome.node))
    }

    @Test func theIDPrecedesTheRestOfTheRing() throws {
        let committed = RingState(version: 2, base: self.owners, next: nil, replicas: 2, clusterID: self.id)
        let proposed = RingState(version: 0, base: [], next: self.owners, nextClusterID: self.id)
        for (state, prefix) in [(committed, UInt8(3)), (proposed, 4)] {
            let withoutID = RingState(
                version: state.version, base: state.base, next: state.next, replicas: state.replicas)
            let bytes = [prefix] + self.idBytes + Array(withoutID.document.readableBytesView)
            #expect(state.document == ByteBuffer(bytes: bytes))
            #expect(try self.ring(bytes) == state)
        }
    }

    @Test func impossibleRingsAreRefused() {
        let empty = Array(RingState().document.readableBytesView)
        let formed = Array(RingState(version: 1, base: self.owners, next: nil).document.readableBytesView)
        let zero = [UInt8](repeating: 0, count: 8)
        let cases: [[[UInt8]]] = [
            [[3], self.idBytes, empty], [[4], self.idBytes, formed], [[3], zero, formed],
            [[3], self.idBytes, [3], self.idBytes, formed],
        ]
        for parts in cases { #expect(throws: DecodeError.self) { try self.ring(Array(parts.joined())) } }
    }
}
