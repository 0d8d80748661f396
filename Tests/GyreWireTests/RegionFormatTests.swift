import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreWire
import NIOCore
import Testing

@Suite("Regions and the change feed on the wire are frozen")
struct RegionFormatTests {
    private static let (node, nodeBytes) = (NodeID(rawValue: 9), "0000000000000009")
    private static let place = FeedPlace(node: Self.node, epoch: 2, position: 300, isFinal: true)
    private static let placeBytes = "\(Self.nodeBytes) 02 ac02 01"
    private static let (cursor, cursorBytes) = (FeedCursor(places: [Self.place], gone: 4), "01 \(Self.placeBytes) 04")
    private static let bucketBytes = "0162 03 \(Self.nodeBytes) c0 00 026575 01"

    private static func name() throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
    }

    private static func bucket() throws -> BucketRecord {
        var properties = BucketProperties()
        (properties.sloppy, properties.home) = (false, BucketHome("eu", isMoving: true))
        return BucketRecord(
            name: try BucketName(ByteBuffer(string: "b")), properties: properties,
            version: BucketVersion(counter: 3, node: Self.node))
    }

    /// One message of each kind.
    static func messages() throws -> [(message: RegionMessage, payload: String)] {
        var region = RegionRecord(name: 7, region: "eu", seeds: ["h:1"])
        (region.seedsVersion, region.banned) = (2, [Self.node])
        let table = "01 07 026575 00 01 03683a31 02 01 \(Self.nodeBytes)"
        let hello = LinkHello(
            node: Self.node, region: 7, table: [region], invites: "us", partitions: 64, format: 17, diskFormat: 16,
            access: "on", incarnations: [NodeIncarnation(number: 3, floor: 4)], tieBreaker: 5)
        let owner = RingMember(node: Self.node, place: Self.node, weight: 1, zone: "z")
        let view = RegionView(
            hash: 6, ring: RingState(version: 5, base: [owner], next: nil, replicas: 3),
            members: [RemoteMember(node: Self.node, name: "n", address: "h:1")])
        let ring = "02 0303 05 01 \(Self.nodeBytes) \(Self.nodeBytes) 01 017a 00"
        let mark = try JournalMark(fieldBytes: ByteBuffer(bytes: 1...20))
        let rest = [Unmerged(place: 2, behind: nil), Unmerged(place: 3, behind: mark)]
        let share = LinkShare(region: 4, lag: 5, bytes: 6, uncompared: 7, paced: 8, fault: "f")
        let (name, bucket) = (try Self.name(), try Self.bucket())
        let record = NamedRecord(name: name, record: ByteBuffer(string: "r"))
        let feed = FeedRequest(bucket: bucket.name, prefix: ByteBuffer(string: "p"), cursor: Self.cursor)
        return [
            (.hello(hello), "01 \(Self.nodeBytes) 07 \(table) 027573 40 11 10 026f6e 01 0304 05"),
            (.refused(reason: "no", by: nil), "02 026e6f 00"), (.refused(reason: "no", by: 7), "02 026e6f 01 07"),
            (.table(region: "us", [region]), "03 027573 \(table)"),
            (.view(view), "04 06 \(ring) 01 \(Self.nodeBytes) 016e 03683a31"),
            (.ping(sent: 1, date: 2, ceiling: 3, table: 300), "05 01 02 03 ac02"),
            (.pong(sent: 1, wall: 2), "06 01 02"),
            (.changes(tag: 2, [record], exact: []), "12 02 01 0162016b 0172 00"),
            (.merged(tag: 1, but: rest), "08 01 02 0200 0301 0102030405060708090a0b0c0d0e0f1011121314"),
            (.flush(tag: 2, table: 3, homes: [bucket]), "09 02 03 01 \(Self.bucketBytes)"), (.flushed(tag: 2), "0a 02"),
            (.beat(RegionBeat(table: 1, watchedFor: 2, losses: 3, links: [share])), "0b 01 02 03 01 0405060708 0166"),
            (.readLog(tag: 2, feed), "0c 02 01 0162 0170 01 \(Self.cursorBytes)"),
            (.logRead(tag: 2, Self.place, names: [name]), "0d 02 \(Self.placeBytes) 01 01 0162016b"),
            (.logRead(tag: 2, Self.place, names: nil), "0d 02 \(Self.placeBytes) 00"),
        ]
    }

    private static func bytes(_ hex: String) -> [UInt8] {
        let digits = hex.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
    }

    /// The frame has that payload, and one that is shorter or longer is refused although its checksum is right.
    private func expect(_ frame: Frame, kind: UInt8, _ hex: String) throws {
        func read(_ payload: [UInt8]) -> Conversation {
            Conversation(
                sealedFrame(kind: kind, payload: payload), pieceBytes: .max, handshakeDone: !isHandshake(frame))
        }
        let payload = Self.bytes(hex)
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, into: &bytes)
        #expect(bytes == sealedFrame(kind: kind, payload: payload), "\(hex)")
        #expect(read(payload).frames == [frame])
        for count in payload.indices { #expect(read(Array(payload[..<count])).error != nil, "\(count) of \(hex)") }
        #expect(read(payload + [0]).error != nil, "\(hex)")
    }

    private func expect<One: Field & Equatable>(_ field: One, _ hex: String) throws {
        let bytes = Self.bytes(hex)
        #expect(field.fieldBytes == ByteBuffer(bytes: bytes))
        #expect(try One(fieldBytes: ByteBuffer(bytes: bytes)) == field)
        for count in bytes.indices {
            #expect(throws: DecodeError.self) { try One(fieldBytes: ByteBuffer(bytes: bytes[..<count])) }
        }
    }

    @Test func messagesHaveTheirBytes() throws {
        for (message, payload) in try Self.messages() {
            try self.expect(.peer(.region(message)), kind: 0x3F, payload)
        }
    }

    @Test func messagesAboutCopiesAndFirstLinksHaveTheirBytes() throws {
        var inventory = LinkInventory()
        inventory.nodes = [Self.node]
        inventory.restoredFrom = [Self.node]
        inventory.users = [try UserName("a")]
        inventory.removedUsers = [try UserName("b")]
        inventory.buckets = [try Self.bucket()]
        let nodes = "01 \(Self.nodeBytes)"
        let position = try #require(ListPosition(rawValue: 300))
        let messages: [(RegionMessage, String)] = [
            (.copyRefused(reason: "no", by: 7, .copy), "0e 026e6f 07 02"),
            (.check(.working), "0f 01"),
            (.check(.inventory(inventory)), "0f 02 \(nodes) \(nodes) 01 0161 01 0162 01 \(Self.bucketBytes)"),
            (.check(.list(from: position)), "0f 03 ac02"),
            (.check(.keys([try Self.name()], next: position)), "0f 04 01 0162016b 01 ac02"),
            (.askBacklog(tag: 2), "10 02"),
            (.backlog(tag: 2, LinkBacklog(lagMilliseconds: 3, uncompared: 4, sentBytes: 5)), "11 02 03 04 05"),
        ]
        for (message, payload) in messages {
            try self.expect(.peer(.region(message)), kind: 0x3F, payload)
        }
    }

    @Test func messagesAboutHomesHaveTheirBytes() throws {
        var inventory = LinkInventory()
        inventory.strictness = LinkStrictness(
            strictBuckets: [try Self.bucket().name], hasKeys: true, isLinked: false, isActiveActive: true)
        #expect(inventory.fieldBytes == ByteBuffer(bytes: Self.bytes("00 00 00 00 00 01 0162 01 00 01")))
        #expect(try LinkInventory(fieldBytes: inventory.fieldBytes) == inventory)
        let homes = LinkHomes(records: [try Self.bucket()], isActiveActive: false)
        try self.expect(.peer(.region(.check(.homes(homes)))), kind: 0x3F, "0f 05 01 \(Self.bucketBytes) 00")
        for (home, hex) in [(HomeChoice.activeActive, "00"), (HomeChoice.region("eu"), "01 026575")] {
            let change = RegionChange(region: "us", seeds: ["h:1"], home: home)
            #expect(change.fieldBytes == ByteBuffer(bytes: Self.bytes("027573 01 03683a31 00 \(hex)")))
            #expect(try RegionChange(fieldBytes: change.fieldBytes) == change)
        }
    }

    @Test func remoteNodesHaveTheirBytes() throws {
        var node = RemoteNode(RemoteMember(node: Self.node, name: "n", address: "h:1"))
        node.incarnation = 2
        node.ceiling = 3
        node.format = 4
        let payload = "15 07 01 \(Self.nodeBytes) 016e 03683a31 02 03 04"
        try self.expect(.peer(.region(.remoteNodes(region: 7, [node]))), kind: 0x3F, payload)
    }

    @Test func messagesAboutReplaysHaveTheirBytes() throws {
        let records = [NamedRecord(name: try Self.name(), record: ByteBuffer(string: "r"))]
        let unmerged = [Unmerged(place: 3, behind: nil)]
        let gap = JournalGap(place: 3, context: VersionVector([Dot(node: Self.node, counter: 300)]))
        let messages: [(RegionMessage, String)] = [
            (.changes(tag: 2, records, exact: [0]), "12 02 01 0162016b 0172 01 00"),
            (.mergedWithGaps(tag: 2, but: unmerged, [gap]), "13 02 01 0300 01 03 01 \(Self.nodeBytes) ac02"),
        ]
        for (message, payload) in messages {
            try self.expect(.peer(.region(message)), kind: 0x3F, payload)
        }
    }

    @Test func firstFillsHaveTheirBytes() throws {
        let message = RegionMessage.fills([
            FirstFill(source: 7, stage: .running), FirstFill(source: 8, stage: .runningFromEmpty),
            FirstFill(source: 300, stage: .finished),
        ])
        try self.expect(.peer(.region(message)), kind: 0x3F, "14 03 0701 0802 ac0203")
    }

    @Test(arguments: zip(RemovalCause.allCases, ["01", "02", "03", "04"]))
    func aRemovedRegionHasItsBytesAndStaysRemoved(cause: RemovalCause, hex: String) throws {
        let linked = RegionRecord(name: 7, region: "eu", seeds: [])
        var removed = linked
        removed.removal = cause
        try self.expect(removed, "07 026575 \(hex) 00 00 00")
        #expect([linked.merged(with: removed), removed.merged(with: linked)] == [removed, removed])
    }

    @Test func aForcedChangeHasItsBytes() throws {
        let change = RegionChange(region: "us", seeds: [], isForced: true)
        #expect(change.fieldBytes == ByteBuffer(bytes: Self.bytes("027573 00 01")))
        #expect(try RegionChange(fieldBytes: change.fieldBytes) == change)
    }

    @Test func theHandshakeHasItsBytes() throws {
        try self.expect(.hello(Hello(protocolVersion: 16, cluster: "c", role: .region)), kind: 1, "0010 0163 03")
        let welcome = HelloReply.welcomeInRegion(protocolVersion: 16, cluster: "c", node: Self.node, region: "eu")
        try self.expect(.helloReply(welcome), kind: 2, "03 0010 0163 \(Self.nodeBytes) 026575")
    }

    @Test func aHomeHasItsBytes() throws {
        let bucket = try Self.bucket()
        try self.expect(bucket, Self.bucketBytes)
        let set = ClientRequest.admin(.bucketSet(bucket.name, [.home(BucketHome("eu")), .home(nil)]))
        try self.expect(
            .request(tag: 1, timeoutMilliseconds: 1_000, set), kind: 0x10,
            "0000000000000001 000003e8 08 0162 02 09 01 026575 00 09 00")
    }

    @Test func inquiriesHaveTheirBytes() throws {
        try self.expect(RegionChange(region: "us", seeds: ["h:1"]), "027573 01 03683a31")
        try self.expect(FeedRequest(bucket: nil, prefix: ByteBuffer(), cursor: nil), "00 00 00")
        let page = FeedPage(
            names: [FeedName(name: try Self.name(), reads: 3)], cursor: Self.cursor, hasGap: false, silent: ["n"])
        try self.expect(page, "01 0162016b 03 \(Self.cursorBytes) 00 01 016e")
    }

    @Test func aTokenHasItsTextAndShowsAnyDamage() {
        let token = "AQEAAAAAAAAACQKsAgEEfxMYQA"
        #expect(Self.cursor.token == token)
        #expect(FeedCursor(token: token) == Self.cursor)
        for place in 0..<token.count {
            var damaged = Array(token)
            damaged[place] = damaged[place] == "A" ? "B" : "A"
            #expect(FeedCursor(token: String(damaged)) == nil)
            #expect(FeedCursor(token: String(token.prefix(place))) == nil)
        }
    }

    @Test(arguments: [
        ("no message of that kind", "7f"), ("an unknown cause of removal", "0e 00 07 05"),
        ("an unknown cause in a record", "03 00 01 07 026575 05 00 00 00"), ("no check of that kind", "0f 06"),
        ("a position beyond the ring", "0f 03 8080808080808010"), ("a flag that is none", "02 00 02 07"),
        ("an unknown stage of a first fill", "14 01 07 04"), ("a forged count", "12 01 ffffffff0f"),
        ("a region in capitals", "03 00 01 07 024555 00 00 00 00"),
        ("nine seeds", "03 00 01 07 026575 00 09 000000000000000000 00 00"),
    ])
    func aPayloadThatIsNoneIsRefused(_ what: String, _ hex: String) {
        #expect(throws: DecodeError.self, "\(what)") {
            try RegionMessage(fieldBytes: ByteBuffer(bytes: Self.bytes(hex)))
        }
    }
}
