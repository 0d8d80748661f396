import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

@Suite("Delegation of forwarded writes and plain SETs in available mode")
struct DelegationTests {
    private let cluster: TestCluster
    private let key: StrictKey
    /// The owner that receives forwarded writes. The key's 64 entries include the authors of the other two only.
    private let owner: Int
    private let outsider: Int

    init() throws {
        let cluster = try TestCluster(count: 4, isRedisStrict: false)
        cluster.advance(.seconds(2))
        let key = try StrictKey(in: cluster)
        let owners = key.owners
        for index in owners.dropFirst() { key.put("old", at: index) }
        var record = try #require(key.record(at: owners[0]))
        let retired = (2..<64).map { Dot(node: NodeID(rawValue: UInt64(100 + $0)), counter: 1) }
        record.delete(seen: .given(VersionVector(retired)))
        for index in owners { key.copy(record.encoded, to: index) }
        cluster.advance(.milliseconds(10))
        self.cluster = cluster
        self.key = key
        self.owner = owners[0]
        self.outsider = (0..<4).filter { !owners.contains($0) }[0]
        for node in cluster.nodes { node.answers = [] }
    }

    private var entries: Int? { self.key.record(at: self.owner)?.context.entries.count }

    private func answers(at index: Int) -> [ClientResponse?] {
        self.cluster.nodes[index].answers.sorted { $0.0.request < $1.0.request }.map { $0.1 }
    }

    private func forwardPut(isDelegable: Bool) {
        let put = PutRequest(
            id: RequestID(client: 1, sequence: 1), name: self.key.name, seen: .blind, value: ByteBuffer())
        let message = PeerMessage.forward(
            tag: 9, timeoutMilliseconds: 1_000, ClientRequest.put(put).delegable(isDelegable))
        self.cluster.deliver(self.owner, .peer(self.cluster.ids[self.outsider], message))
    }

    @Test func forwardedWritesDoNotExtendALongContext() {
        #expect(self.key.put("a", at: self.outsider, seen: .blind).isStored)
        #expect(self.key.delete(at: self.outsider).isStored)
        #expect(self.key.put("b", at: self.outsider).isStored)
        #expect(values(self.key.get(at: self.outsider)) == ["b"])
        #expect(self.entries == 64)
    }

    @Test(arguments: [false, true])
    func aWriteIsPassedOnOnceAndOnlyWithTheFlag(isDelegable: Bool) {
        self.cluster.sent = []
        for _ in 0..<2 { self.forwardPut(isDelegable: isDelegable) }
        var flags: [Bool] = []
        for case (_, _, .forward(_, _, .write(let write))) in self.cluster.sent { flags.append(write.isDelegable) }
        #expect(flags == (isDelegable ? [false] : []))
        #expect(self.entries == (isDelegable ? 64 : 65))
    }

    @Test(arguments: [false, true], [false, true])
    func pipelinedSetsKeepTheirOrder(isForwarded: Bool, hasDelegate: Bool) throws {
        if !hasDelegate {
            for index in 0..<4 { try self.cluster.restart(index, connects: false) }
            self.cluster.connect()
            self.cluster.advance(.seconds(5))
        }
        let receiver = isForwarded ? self.outsider : self.owner
        let node = self.cluster.nodes[self.owner]
        node.diskStuck = true
        for text in ["1", "2"] { self.key.put(text, at: receiver) }
        // The third arrives after the disk has refused the first, but before it refuses the second.
        try #require(node.pending.count == 2)
        self.cluster.deliver(self.owner, .storage(node.disk.answer(node.pending.removeFirst())))
        self.key.put("3", at: receiver)
        self.cluster.resumeDisks([self.owner])
        #expect(self.answers(at: receiver).map(\.isStored) == [true, true, true])
        #expect(self.answers(at: receiver).map { context($0).entries.isEmpty } == [true, true, false])
        #expect(values(self.key.get(at: receiver)) == ["3"])
        #expect(self.entries == (hasDelegate ? 64 : 65))
    }

    @Test func aRefusedSetDoesNotOverwriteALaterOneThatWasStored() {
        self.cluster.nodes[self.owner].diskStuck = true
        self.key.put("1", at: self.owner)
        self.forwardPut(isDelegable: false)
        self.key.put("2", at: self.owner)
        self.cluster.resumeDisks([self.owner])
        #expect(self.answers(at: self.owner).map(\.isStored) == [false, true])
        #expect(values(self.key.get(at: self.owner)) == ["2"])
    }

    @Test func queuedSetsAreAnsweredIfTheDiskStalls() throws {
        let node = self.cluster.nodes[self.owner]
        node.diskStuck = true
        for text in ["1", "2"] { self.key.put(text, at: self.owner) }
        try #require(node.pending.count == 2)
        self.cluster.deliver(self.owner, .storage(node.disk.answer(node.pending.removeFirst())))
        self.key.put("3", at: self.owner)
        self.cluster.advance(.milliseconds(1_100))
        #expect(self.answers(at: self.owner).map(\.isStored) == [false, false, false])
    }
}
