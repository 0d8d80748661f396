import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreWire
import NIOCore
import TestServer
import TestSocket
import Testing

@testable import GyreServer

/// A peer that the node has a link to, and that reads only when the test says so.
private final class MockPeer {
    static let id = NodeID(rawValue: 77)

    let listener: TestListener
    /// The node's link to this peer.
    var link: RawSocket?
    private let test: TestServer
    private let inbound: RawSocket
    private let clusterID: ClusterID?

    init(of test: TestServer) throws {
        self.test = test
        self.listener = try TestListener(waitSeconds: 30)
        self.inbound = try RawSocket(port: test.port)
        self.clusterID = try RawSocket(port: test.port).introduce()?.accepted?
            .clusterID
        let address = PeerAddress(host: "127.0.0.1", port: self.listener.port)
        let role = Hello.Role.peer(node: Self.id, address: address, partitionCount: 8, replicas: 1)
        try self.inbound.send(.hello(Hello(protocolVersion: WireLimits.protocolVersion, cluster: "gyre", role: role)))
        self.link = try self.accept()
        // The first message shows that the link is open.
        _ = try self.link?.receive()
    }

    /// Accepts and welcomes the next connection.
    func accept(as node: NodeID = MockPeer.id) throws -> RawSocket {
        let socket = try self.listener.acceptFrames()
        _ = try socket.welcome(as: node, cluster: "gyre", clusterID: self.clusterID)
        return socket
    }

    /// Lets the node send these messages to this peer in one turn of its loop.
    func request(_ messages: PeerMessage...) async throws {
        let box = self.test.server.shell
        try await box.eventLoop.submit { for message in messages { box.value?.pass(message, to: MockPeer.id) } }.get()
    }

    /// The node's memory budget in use.
    func heldBytes() async throws -> Int? {
        let box = self.test.server.shell
        return try await box.eventLoop.submit { box.value?.memory.used }.get()
    }
}

extension RawSocket {
    /// The tags of the next messages that a test has caused, until there are `count` of them or the connection ends.
    fileprivate func tags(_ count: Int = .max) throws -> [UInt64] {
        var tags: [UInt64] = []
        while tags.count < count, let frame = try self.receive() {
            switch frame {
            case .peer(.replicate(let tag, _, _, _, _)), .peer(.lock(.release(let tag, _))),
                .peer(.lock(.renew(let tag, _, _))), .peer(.tombstones(.marker(let tag))),
                .peer(.forwarded(let tag, _)):
                tags.append(tag)
            case .peer(.forward(let tag, _, _)): tags.append(tag)
            case .peer(.transaction(let id, _)): tags.append(id.number)
            default: break
            }
        }
        return tags
    }
}

@Suite("Long messages to a peer", .serialized, .timeLimit(.minutes(3)))
struct BulkConnectionTests {
    enum DialFailure: CaseIterable {
        case closed
        case refused
        case otherNode
        case silent
    }

    private let record = ByteBuffer(repeating: 1, count: PeerMessage.longBytes)

    private func name(_ key: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: key))
    }

    private func long(_ tag: UInt64, _ key: String) throws -> PeerMessage {
        .replicate(tag: tag, name: try self.name(key), record: self.record)
    }

    private func short(_ tag: UInt64, _ key: String) throws -> PeerMessage {
        .lock(.release(tag: tag, name: try self.name(key)))
    }

    @Test func onlyMessagesAboutOtherKeysOvertake() async throws {
        try await TestServer.with { test in
            let peer = try MockPeer(of: test)
            let renewal = PeerMessage.lock(.renew(tag: 5, round: 1, name: try self.name("big")))
            try await peer.request(
                self.long(1, "big"), self.short(2, "big"), .tombstones(.marker(round: 3)), self.short(4, "other"),
                renewal)
            #expect(try peer.link?.tags(2) == [4, 5])
            var second: RawSocket? = try peer.accept()
            #expect(try second?.tags() == [1])

            // Until the peer closes its side, the node cannot know that it has read the frame.
            try await peer.request(self.short(6, "big"), self.short(7, "other"))
            #expect(try peer.link?.tags(1) == [7])
            second = nil
            #expect(try peer.link?.tags(3) == [2, 3, 6])
            #expect(try await peer.heldBytes() == 0)
        }
    }

    @Test func shortMessagesShareAFrame() async throws {
        try await TestServer.with { test in
            let peer = try MockPeer(of: test)
            try await peer.request(
                self.short(1, "a"), self.short(2, "b"), .tombstones(.marker(round: 3)), self.short(4, "c"))
            #expect(try peer.link?.tags(4) == [1, 2, 3, 4])
            #expect(peer.link?.batchSizes == [2, 1])
        }
    }

    @Test func messagesOfATransactionStayBehindItsPrepare() async throws {
        try await TestServer.with { test in
            let peer = try MockPeer(of: test)
            let ids = (1...3).map { TransactionID(coordinator: MockPeer.id, number: UInt64($0)) }
            let records = [NamedRecord(name: try self.name("big"), record: self.record)]
            let parties = Parties(holders: [MockPeer.id], deciders: [MockPeer.id])
            try await peer.request(
                .transaction(ids[0], .prepare(grant: 1, parties, records)), .transaction(ids[0], .outcome(.commit)),
                .transaction(ids[1], .lock(round: 0, keep: 0, names: [records[0].name], waits: false)),
                .transaction(ids[1], .release), .transaction(ids[2], .release))
            #expect(try peer.link?.tags(1) == [3])
            #expect(try peer.accept().tags() == [1])
            #expect(try peer.link?.tags(3) == [1, 2, 2])
        }
    }

    @Test func longMessagesShareAConnectionUnlessShortOnesWait() async throws {
        try await TestServer.with { test in
            let peer = try MockPeer(of: test)
            try await peer.request(self.long(1, "a"), self.long(2, "b"), self.long(3, "c"), self.short(4, "a"))
            #expect(try peer.accept().tags() == [1])
            #expect(try peer.link?.tags(1) == [4])
            #expect(try peer.accept().tags() == [2, 3])
        }
    }

    @Test func aForwardedWriteIsSentOnceBecauseTheNextConnectionMayReachARestartedPeer() async throws {
        try await TestServer.with { test in
            let peer = try MockPeer(of: test)
            let id = RequestID(client: 1, sequence: 1)
            let put = PutRequest(id: id, name: try self.name("a"), seen: .overwrite, value: self.record)
            try await peer.request(.forward(tag: 1, timeoutMilliseconds: 5_000, .put(put)))
            #expect(try peer.accept().tags() == [1])
            try await peer.request(.forward(tag: 1, timeoutMilliseconds: 4_500, .put(put)), self.long(2, "b"))
            #expect(try peer.accept().tags() == [2])
        }
    }

    @Test func theQueueIsLimitedAndCounted() async throws {
        var limits = ShellLimits()
        limits.peerOutputBytesMax = 6 << 20
        try await TestServer.with(limits: limits) { test in
            let peer = try MockPeer(of: test)
            try await peer.request(self.long(1, "a"), self.long(2, "b"), self.long(3, "c"), self.short(4, "b"))
            let held = try #require(try await peer.heldBytes())
            #expect((8 << 20..<9 << 20).contains(held))
            #expect(try peer.accept().tags() == [1])
            #expect(try peer.accept().tags() == [2])
            #expect(try peer.link?.tags(1) == [4])
            #expect(try await peer.heldBytes() == 0)
        }
    }

    @Test func valuesForClientsWaitInsteadOfFillingTheQueue() async throws {
        var limits = ShellLimits()
        limits.peerOutputBytesMax = 6 << 20
        try await TestServer.with(limits: limits) { test in
            let peer = try MockPeer(of: test)
            let found = ClientResponse.found(record: self.record)
            try await peer.request(
                .forwarded(tag: 1, found), .forwarded(tag: 2, found), .forwarded(tag: 3, found), self.long(4, "a"))
            #expect(try peer.accept().tags() == [1, 4, 2, 3])
        }
    }

    @Test(arguments: DialFailure.allCases)
    func withoutASecondConnectionTheLinkCarriesThemInOrder(failure: DialFailure) async throws {
        var limits = ShellLimits()
        if failure == .silent { limits.handshakeTimeout = .seconds(2) }
        try await TestServer.with(limits: limits) { test in
            let peer = try MockPeer(of: test)
            try await peer.request(self.long(1, "big"), self.short(2, "big"), self.long(3, "big"))
            switch failure {
            case .closed: _ = try peer.listener.acceptFrames()
            case .refused:
                let second = try peer.listener.acceptFrames()
                _ = try second.receive()
                try second.send(.helloReply(.refused(reason: "too many connections")))
            case .otherNode: #expect(try peer.accept(as: NodeID(rawValue: 78)).tags() == [])
            case .silent: break
            }
            #expect(try peer.link?.tags(3) == [1, 2, 3])
        }
    }

    @Test func aBrokenSecondConnectionEndsTheLink() async throws {
        try await TestServer.with { test in
            let peer = try MockPeer(of: test)
            try await peer.request(self.long(1, "big"), self.short(2, "big"))
            _ = try peer.accept()
            #expect(try peer.link?.tags() == [])
            #expect(try await peer.heldBytes() == 0)
        }
    }

    @Test func theEndOfTheLinkDropsWhatWaits() async throws {
        try await TestServer.with { test in
            let peer = try MockPeer(of: test)
            try await peer.request(self.long(1, "big"), self.short(2, "big"))
            let second = try peer.listener.acceptFrames()
            _ = try second.receive()
            peer.link = nil
            #expect(try second.tags() == [])
            #expect(try await peer.heldBytes() == 0)
        }
    }

    @Test func aClientReceivesLongAndShortResponsesWhole() async throws {
        try await TestServer.with { test in
            let client = try RawSocket(port: test.port)
            _ = try client.introduce()
            let big = try self.name("big")
            let put = PutRequest(id: RequestID(client: 1, sequence: 1), name: big, seen: .overwrite, value: self.record)
            _ = try client.ask(.put(put))
            for tag in UInt64(0)..<6 {
                let get = GetRequest(name: try self.name(tag % 2 == 0 ? "big" : "missing"))
                try client.send(.request(tag: tag, timeoutMilliseconds: 30_000, .get(get)))
            }
            var isLong: [UInt64: Bool] = [:]
            for _ in 0..<6 {
                guard case .response(let tag, let response) = try client.receive() else { break }
                isLong[tag] = response.recordBytes > PeerMessage.longBytes
            }
            #expect(isLong == [0: true, 1: false, 2: true, 3: false, 4: true, 5: false])
        }
    }
}
