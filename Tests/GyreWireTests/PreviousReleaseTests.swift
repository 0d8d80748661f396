import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("The translation for the previous release")
struct PreviousReleaseTests {
    private static let node = NodeID(rawValue: .max)

    private func received(_ frame: Frame, forPreviousRelease: Bool = true) throws -> Frame? {
        var buffer = ByteBuffer()
        try FrameEncoder.encode(frame, forPreviousRelease: forPreviousRelease, into: &buffer)
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(buffer)
        return try decoder.next()
    }

    /// A status in which every subject differs from its default.
    private var status: NodeStatus {
        let record = MemberRecord(
            node: Self.node, name: "n1", address: PeerAddress(host: "h", port: 7_400), state: .normal)
        let time = WallTime(milliseconds: 1_700_000_000_000)
        var status = NodeStatus(
            me: Self.node, cluster: "c", members: [MemberView(record: record, ownedSlots: 8)], partitionCount: 8,
            replicas: 3, ringEpoch: 1, ringHash: .max, keys: 2, diskBytes: 3)
        status.clusterID = ClusterID(rawValue: .max)
        status.disk.hasFigures = false
        status.disk.room = DiskRoom(freeBytes: 1, sizeBytes: 2)
        status.disk.tombstonesCollected = 4
        status.damage.corruptKeys = 5
        status.clock.clusterTime = time
        status.clock.aheadMilliseconds = -6
        status.clock.disputeMilliseconds = 7
        status.quorums.readsSetting = 1
        status.strictness.wait = .awaitsNodes
        status.peers.deadMilliseconds[Self.node] = 8
        status.peers.missedPartitions[Self.node] = 9
        status.peers.unreachable = [Self.node]
        status.peers.backlogged = [Self.node]
        status.transactions.waits = [NodeStatus.TransactionWait(transaction: 0xAB, node: Self.node, milliseconds: 10)]
        status.transfers.secondsLeft = 0
        status.takeover = NodeStatus.TakeoverWait(obstacle: .delay, delayMilliseconds: 11)
        status.longContext = NodeStatus.LongContext(entries: 512, token: Token(rawValue: 0))
        status.collections.states = [.linked, .sloppy]
        status.process.presentSince = time
        status.security.isOpenWithoutLogin = true
        status.security.certificate = NodeStatus.Certificate(
            expires: time, renewalDue: time, authorityExpires: nil, failedRenewals: 1)
        status.counters = ["reads_answered": 12, "tombstones_collected": 4]
        return status
    }

    @Test func aStatusSurvivesBothForms() throws {
        #expect(try StatusQuestion.answer(in: StatusQuestion.response(.success(self.status))) == self.status)
        #expect(try self.received(.response(tag: 1, .status(self.status))) == .response(tag: 1, .status(self.status)))
    }

    @Test func aStatusThatLacksAFactIsRefused() throws {
        guard case .inquired(let body) = StatusQuestion.response(.success(self.status)) else { throw Failure.timeout }
        let incomplete = String(buffer: body).replacing("corruptKeys", with: "other")
        #expect(throws: Failure.self) { try StatusQuestion.answer(in: .inquired(ByteBuffer(string: incomplete))) }
    }

    @Test func aQuestionToTheNodeArrivesAsItsRequest() throws {
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(bytes: [0, 255]))
        let bucket = try BucketName(name.bucket)
        let questions: [any NodeQuestion] = [
            StatusQuestion(), LocateQuestion(name), ExplainQuestion(name), RepairQuestion.start(RepairRequest(id: 9)),
            RepairQuestion.progress(id: .max), RepairQuestion.cancel(id: 9), BucketQuestion.list,
            BucketQuestion.show(bucket), BucketQuestion.set(bucket, [.reads(.count(2)), .timeToLive(nil)]),
            RingRequest.remove(Self.node, isForced: true),
            AccessRequest.change(try UserName("u"), [.remove], mustBeNew: false),
            RegionChange(region: "us", seeds: ["h:1"]), RegionBarrier(), StrictRedisChange(isOn: true),
            StrictRedisChange(isOn: false),
        ]
        for question in questions {
            let sent = Frame.request(tag: 1, timeoutMilliseconds: 1, .admin(try question.request))
            #expect(try self.received(sent) == .request(tag: 1, timeoutMilliseconds: 1, .admin(question.nodeRequest)))
            #expect(question.nodeRequest.equivalentQuestion?.use.need == question.use.need)
        }
    }

    @Test(arguments: [false, true])
    func theMessagesOfTheRedisLayerArrive(forPreviousRelease: Bool) throws {
        let body = ByteBuffer(string: "body")
        let messages: [RedisMessage] = [
            .published(channel: body, message: body), .filled(body), .scriptsFlushed, .notificationsWanted,
            .subscribers(body), .offer(body), .waiters(body), .tracking(body),
        ]
        for frame in messages.map({ Frame.peer(.redis($0)) }) {
            #expect(try self.received(frame, forPreviousRelease: forPreviousRelease) == frame)
        }
    }

    @Test func aClientsMessageOnAReservedChannelIsNotSentToThePreviousRelease() throws {
        let frame = Frame.peer(.redis(.published(channel: ByteBuffer(string: "\0scripts"), message: ByteBuffer())))
        #expect(try self.received(frame) == nil)
        #expect(try self.received(frame, forPreviousRelease: false) == frame)
    }
}
