import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite struct ClientCommitFrameTests {
    @Test func aCommitHasItsGoldenBytes() throws {
        let x = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "x"))
        let y = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "y"))
        let dot = Dot(node: NodeID(rawValue: 7), counter: 9)
        let metadata = try VersionMetadata(contentType: ByteBuffer(string: "t"), fields: [])
        let commit = ClientCommit(
            reads: [
                ClientCommit.Read(x, version: KeyVersion(stamp: dot, context: VersionVector([dot]))),
                ClientCommit.Read(y, version: KeyVersion(stamp: nil, context: VersionVector())),
            ],
            writes: [
                ClientCommit.Write(x, value: nil),
                ClientCommit.Write(y, value: ByteBuffer(string: "v"), metadata: metadata, timeToLiveMilliseconds: 100),
            ])
        let parts: [[UInt8]] = [
            [0x21, 2],
            [1, 0x62, 1, 0x78, 1, 0, 0, 0, 0, 0, 0, 0, 7, 9, 1, 0, 0, 0, 0, 0, 0, 0, 7, 9],
            [1, 0x62, 1, 0x79, 0, 0],
            [2],
            [1, 0x62, 1, 0x78, 0],
            [1, 0x62, 1, 0x79, 1, 1, 100, 1, 0x74, 0, 1, 0x76],
        ]
        let golden = Array(parts.joined())
        let frame = Frame.request(tag: 1, timeoutMilliseconds: 1_000, .admin(.transact(commit)))
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, into: &bytes)
        #expect(Array(bytes.readableBytesView.suffix(golden.count)) == golden)
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(bytes)
        let decoded = try decoder.next()
        #expect(decoded == frame)
    }
}
