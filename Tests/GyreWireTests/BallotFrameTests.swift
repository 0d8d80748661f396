import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("The messages of strict keys are frozen")
struct BallotFrameTests {
    /// Tag 1, bucket "b" and key "k".
    private static let tagAndName = "0000000000000001 0162016b"
    private static let ballotBytes = "0000000000000005 0000000000000006"

    private let ballot = WriteBallot(number: 5, proposer: 6)
    private let record = ByteBuffer(string: "r")
    private let name: ObjectName

    init() throws { self.name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k")) }

    /// A frame with a valid header and checksum.
    private func frame(_ kind: FrameKind, _ hex: String) throws -> ByteBuffer {
        let payload = try ByteBuffer(plainHexEncodedBytes: hex.filter { $0 != " " })
        let head = UInt64(payload.readableBytes) << 32 | 1 << 24 | UInt64(kind.rawValue) << 16
        var frame = ByteBuffer(integer: head)
        frame.writeInteger(StableHash.xxh3(payload, seed: head))
        frame.writeImmutableBuffer(payload)
        return frame
    }

    private func decode(_ frame: ByteBuffer) throws -> Frame? {
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(frame)
        return try decoder.next()
    }

    private func check(_ message: PeerMessage, _ kind: FrameKind, _ payload: String) throws {
        let golden = try self.frame(kind, payload)
        var bytes = ByteBuffer()
        try FrameEncoder.encode(message, into: &bytes)
        #expect(bytes == golden)
        #expect(try self.decode(golden) == .peer(message))
    }

    private func checkLock(_ message: LockMessage, _ payload: String) throws {
        try self.check(.lock(message), .lock, payload)
    }

    private func promise(_ grant: PromiseRequest.Grant, _ depth: PromiseRequest.Depth, isFirm: Bool) -> LockMessage {
        .promise(
            PromiseRequest(tag: 1, name: self.name, ballot: self.ballot, grant: grant, depth: depth, isFirm: isFirm))
    }

    /// The payload of a forwarded put, with what lies between its context and its metadata.
    private func forwardedPut(_ middle: String) -> String {
        "0000000000000001 00000002 01 0000000000000003 0000000000000004 0162016b 02 \(middle) 0000 0172"
    }

    @Test func messagesAboutOpenPromisesHaveTheirBytes() throws {
        try self.check(
            .fetched(tag: 1, .absent, promised: self.ballot), .fetched, "0000000000000001 03 \(Self.ballotBytes)")
        try self.check(
            .replicate(tag: 1, name: self.name, record: self.record, need: .removal, role: .reaffirmation), .replicate,
            "\(Self.tagAndName) 0172 32")
        try self.check(
            .exchange(tag: 1, step: 2, partition: 3, .gatedRoot(4)), .exchange,
            "0000000000000001 00000002 00000003 08 0000000000000004")
        var get = GetRequest(name: self.name)
        get.hasExpiringFields = true
        try self.check(
            .forward(tag: 1, timeoutMilliseconds: 2, .get(get)), .forward,
            "0000000000000001 00000002 02 0162016b 0000 02")
    }

    @Test func lockMessagesHaveTheirBytes() throws {
        let start = "09 \(Self.tagAndName) \(Self.ballotBytes)"
        try self.checkLock(self.promise(.held(7), .digest, isFirm: false), "\(start) 00 0000000000000007")
        try self.checkLock(self.promise(.wanted(milliseconds: 8), .record, isFirm: true), "\(start) 07 00000008")
        try self.checkLock(
            self.promise(.held(7), .tail(after: .start), isFirm: true),
            "\(start) 09 0000000000000007 0000000000000000 0000000000000000 00000000")
        try self.checkLock(.outbid(tag: 1, counter: 9), "0a 0000000000000001 0000000000000009")
        try self.checkLock(.withdraw(tag: 1, name: self.name), "0b \(Self.tagAndName)")
        try self.checkLock(.floor(9), "0c 0000000000000009")
    }

    @Test(arguments: [
        (RecordRole.copy, DiskNeed.addition, ""), (.copy, .removal, "02"), (.proposal, .addition, "10"),
        (.proposal, .update, "11"), (.confirmation, .removal, "22"),
    ])
    func aRecordEndsWithItsRoleAndNeed(role: RecordRole, need: DiskNeed, last: String) throws {
        let message = PeerMessage.replicate(tag: 1, name: self.name, record: self.record, need: need, role: role)
        try self.check(message, .replicate, "\(Self.tagAndName) 0172 \(last)")
    }

    @Test(arguments: [(ReplicateOutcome.superseded, "06"), (.outbid, "07"), (.uncounted, "08"), (.overwritten, "09")])
    func outcomesOfProposals(outcome: ReplicateOutcome, byte: String) throws {
        try self.check(.replicated(tag: 1, outcome), .replicated, "0000000000000001 \(byte)")
    }

    @Test(arguments: [(false, "40"), (true, "c0")])
    func aForwardedPutCarriesItsBallot(isPlainSet: Bool, flags: String) throws {
        var put = PutRequest(
            id: RequestID(client: 3, sequence: 4), name: self.name, seen: .overwrite, value: self.record)
        let cluster = try #require(ClusterID(rawValue: 0xE1))
        put.proposal = WriteProposal(cluster: cluster, ballot: self.ballot, isPlainSet: isPlainSet)
        try self.check(
            .forward(tag: 1, timeoutMilliseconds: 2, .put(put)), .forward,
            self.forwardedPut("\(flags) 00 00 00000000000000e1 \(Self.ballotBytes)"))
    }

    @Test func otherFormsAreRefused() throws {
        let promise = "09 \(Self.tagAndName) \(Self.ballotBytes)"
        let cases: [(kind: FrameKind, payload: String, field: StaticString)] = [
            (.replicate, "\(Self.tagAndName) 0172 00", "disk need"),
            (.replicate, "\(Self.tagAndName) 0172 13", "disk need"),
            (.replicate, "\(Self.tagAndName) 0172 40", "record role"),
            (.replicated, "0000000000000001 0a", "replicate outcome"),
            (.lock, "\(promise) 0c 0000000000000007", "promise flags"),
            (.lock, "\(promise) 10 0000000000000007", "promise flags"),
            (.forward, self.forwardedPut("80 00 00"), "put flags"),
            (.forward, self.forwardedPut("40 00 00 0000000000000000 \(Self.ballotBytes)"), "cluster ID"),
        ]
        for (kind, payload, field) in cases {
            let frame = try self.frame(kind, payload)
            #expect(throws: WireError.malformed(kind, .invalid(field: field))) { try self.decode(frame) }
        }
    }
}
