import GyreBase
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

@Suite("The document of regions is frozen")
struct RegionDocumentTests {
    /// The own name, and the table of eu and us.
    private static let head = Self.bytes("026575 02  01 026575 00 00 00 00  02 027573 00 01 03683a31 00 00")
    /// Losses and the time for readers; then the link: region, epoch, position, compared, oldest, and a node of format 17.
    private static let tail = Self.bytes("06 0c 01  02 05 0d 07 0108  01 0000000000000009 016e 03683a31 0a 0b 11")
    /// Between them is one life.
    static let golden = Self.head + [1, 3, 4] + Self.tail

    private static func bytes(_ hex: String) -> [UInt8] {
        let digits = hex.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
    }

    private func cluster(with document: some Sequence<UInt8>) throws -> TestCluster {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        try Self.store(document, in: cluster)
        return cluster
    }

    /// Puts the document, and a change log that fits it, on the disk of the first node.
    static func store(_ document: some Sequence<UInt8>, in cluster: TestCluster) throws {
        let tag = StorageTag(rawValue: 1)
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        let requests: [StorageRequest] = [
            .changes(tag, .turn(epoch: 5)), .changes(tag, .note([LoggedName(name, .own)], at: cluster.now.wall)),
            .keep(tag, document: .regions, ByteBuffer(bytes: document)),
        ]
        for request in requests { _ = cluster.nodes[0].disk.answer(request) }
    }

    @Test func aNodeReadsItAndWritesItWithOneMoreLife() throws {
        let cluster = try self.cluster(with: Self.golden)
        let (test, floor) = (cluster.nodes[0], cluster.nodes[0].disk.engine.recovered.counterFloor)
        let life = NodeIncarnation(number: StableHash.xxh3(floor, seed: cluster.now.wall.milliseconds), floor: floor)
        try cluster.restart(0)
        cluster.advance(.milliseconds(100))
        let (region, links) = (test.node.regionName, test.node.linkFigures)
        #expect(region == "eu")
        #expect(links.map { "\($0.region), \($0.fault)" } == ["us, n at h:1: no response"])
        #expect(links.first?.lagMilliseconds == cluster.now.wall.milliseconds - 8)
        let parts: [[UInt8]] = [Self.head, [2, 3, 4], Array(life.fieldBytes.readableBytesView), Self.tail]
        #expect(test.disk.engine.recovered.regions == ByteBuffer(bytes: parts.joined()))
    }

    @Test func aNodeReadsTheFirstFillsAtItsEnd() throws {
        let cluster = try self.cluster(with: Self.golden + Self.bytes("01 02 02"))
        try cluster.restart(0)
        let awaited = cluster.nodes[0].node.regionAwaitedForReadiness
        #expect(awaited == "us")
    }

    @Test func noNodeStartsWithOneThatIsCutOff() throws {
        for count in Self.golden.indices {
            let cluster = try self.cluster(with: Self.golden[..<count])
            #expect(throws: RegionDocumentError.self) { try cluster.restart(0) }
        }
    }
}
