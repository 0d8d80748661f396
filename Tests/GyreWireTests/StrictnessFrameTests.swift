import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing

/// The frames of the `strict-redis` setting and of the strict guarantee.
@Suite struct StrictnessFrameTests {
    private func expect(_ frame: Frame, endsWith parts: [[UInt8]]) throws {
        let golden = Array(parts.joined())
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, into: &bytes)
        #expect(Array(bytes.readableBytesView.suffix(golden.count)) == golden)
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(bytes)
        #expect(try decoder.next() == frame)
    }

    @Test func messagesHaveTheirGoldenBytes() throws {
        let records = [
            StrictnessRecord(name: .redisSetting, counter: 3),
            StrictnessRecord(name: .bucket(try BucketName(ByteBuffer(string: "b"))), counter: 5),
            StrictnessRecord(name: .activeActive, counter: 1),
        ]
        let table = PeerMessage.strictness(.table(.records(records, wantsRest: true)))
        try self.expect(.peer(table), endsWith: [[1, 2, 1, 3], [1, 3], [2, 1, 0x62, 5], [3, 1]])
        let progress = PeerMessage.strictness(
            .progress(SwitchProgress(candidates: [9], round: 7, stage: .delivered, mayHaveKeys: true)))
        try self.expect(
            .peer(progress), endsWith: [[2], [0, 0, 0, 0, 0, 0, 0, 7], [2, 1, 1], [0, 0, 0, 0, 0, 0, 0, 9]])
    }

    @Test func aBucketReportEndsWithItsStrictness() throws {
        let record = BucketRecord(
            name: try BucketName(ByteBuffer(string: "b")), properties: BucketProperties(),
            version: BucketVersion(counter: 1, node: NodeID(rawValue: 4)))
        let plain = BucketReport(replicas: 3, reads: 2, writes: 2, buckets: [record])
        var report = plain
        report.strictness = [BucketStrictness(isSloppy: false, guarantee: .awaitsRepair)]
        try self.expect(.response(tag: 1, .buckets(report)), endsWith: [[4, 0], [0, 9]])
        try self.expect(.response(tag: 1, .buckets(plain)), endsWith: [[0, 0, 4, 0]])
    }

    @Test(arguments: UInt64(0)..<7)
    func aSwitchBackOutranksTheResultOfTheSameSwitch(counter: UInt64) throws {
        let start = StrictnessRecord(name: .bucket(try BucketName(ByteBuffer(string: "b"))), counter: counter)
        let switching = start.advanced(to: .switching)
        let ended = switching.advanced(to: .notStrict)
        #expect(switching.advanced(to: .inForce).merged(with: ended).phase == .notStrict)
        #expect(ended.merged(with: switching.advanced(to: .inForce)) == ended)
    }

    @Test func exactlyTheSixteenDatabasesAreRecognized() {
        #expect(BucketName.redisDatabases.count { BucketName.isRedisDatabase($0.bytes) } == 16)
        for name in ["redi", "redis:", "redis1", "redis:0", "redis:01", "redis:16", "redis:1x", "redis;1", "Redis"] {
            #expect(!BucketName.isRedisDatabase(ByteBuffer(string: name)), "\(name)")
        }
    }
}
