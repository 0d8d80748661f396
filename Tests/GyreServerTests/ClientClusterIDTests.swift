import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import NIOCore
import Testing

private let shop = ClusterID(rawValue: 0xA)
private let staging = ClusterID(rawValue: 0xB)

private func statusReport(
    of node: UInt64, clusterID: ClusterID?, members: [(node: UInt64, address: PeerAddress)],
    state: MemberState = .normal
) -> NodeStatus {
    let views = members.map { member in
        let record = MemberRecord(
            node: NodeID(rawValue: member.node), name: "n\(member.node)", address: member.address, state: state)
        return MemberView(record: record, ownedSlots: 8)
    }
    var status = NodeStatus(
        me: NodeID(rawValue: node), cluster: "test", members: views, partitionCount: 8, replicas: 1, ringEpoch: 1,
        ringHash: 1, keys: 0, diskBytes: 0)
    status.clusterID = clusterID
    return status
}

/// Nodes that acknowledge every write. The tests restart them at the same addresses as members of other clusters.
private struct FakeCluster {
    private(set) var nodes: [FakeNode] = []

    init(count: Int, clusterID: ClusterID?) async throws {
        for _ in 0..<count { self.nodes.append(try await FakeNode(node: 1) { _ in .silence }) }
        await self.restart(Array(0..<count), clusterID: clusterID)
    }

    /// Restarts some nodes. Their cluster has a member at every address, with NodeIDs that count up from `firstNode`.
    func restart(
        _ indices: [Int], firstNode: UInt64 = 1, clusterID: ClusterID?
    ) async {
        let members = self.nodes.enumerated().map { (node: firstNode + UInt64($0), address: $1.address) }
        for index in indices {
            let report = statusReport(of: members[index].node, clusterID: clusterID, members: members)
            await self.nodes[index].restart(as: members[index].node, clusterID: clusterID)
            self.nodes[index].follow { $0 == .admin(.status) ? .response(.status(report)) : .response(stored) }
        }
    }

    func client(of indices: [Int], _ change: (inout ClientOptions) -> Void = { _ in }) throws -> GyreClient {
        var options = ClientOptions()
        options.timeout = .seconds(20)
        options.connectTimeout = .seconds(20)
        change(&options)
        return try GyreClient(nodes: indices.map { self.nodes[$0].address.description }, options: options)
    }
}

extension GyreClient {
    /// Writes one key. A request that met the end of an old connection is sent again.
    fileprivate func write(_ key: String = "k") async throws(GyreError) {
        var options = PutOptions()
        options.mode = .overwrite
        do {
            try await self.put(bucket: "b", key: key, value: ByteBuffer(string: "v"), options: options)
        } catch {
            guard error.code == .connectionLost else { throw error }
            try await self.write(key)
        }
    }

    /// Writes keys of every partition.
    fileprivate func writeEverywhere() async throws {
        for index in 0..<64 { try await self.write("k\(index)") }
    }

    /// The NodeIDs of the members that answer.
    fileprivate func answeringMembers() async throws -> [UInt64] {
        try await self.gatherStatus(timeout: .seconds(20)).reports.map(\.me.rawValue)
    }
}

@Suite(.timeLimit(.minutes(2))) struct ClientClusterIDTests {
    @Test(arguments: [staging, nil])
    func aNodeWithoutTheGivenIDGetsNeitherLoginNorRequest(id: ClusterID?) async throws {
        let cluster = try await FakeCluster(count: 1, clusterID: id)
        let client = try cluster.client(of: [0]) { options in
            options.clusterID = "000000000000000a"
            options.login = ClientLogin(user: "ada", secret: "secret")
        }
        let error = try #require(await #expect(throws: GyreError.self) { try await client.write() })
        #expect(error.code == .noNodeReachable && !error.mayHaveHappened)
        for part in ["\(cluster.nodes[0].address)", "000000000000000a", id?.description ?? "no cluster ID"] {
            #expect(error.message.contains(part))
        }
        #expect(cluster.nodes[0].frameCount == 0)
    }

    @Test(arguments: ["", "a", "000000000000000g", "0000000000000000", "+00000000000000a"])
    func aMalformedIDIsRefused(_ text: String) {
        var options = ClientOptions()
        options.clusterID = text
        let error = #expect(throws: GyreError.self) { try GyreClient(nodes: ["127.0.0.1:1"], options: options) }
        #expect(error?.code == .badRequest)
    }

    @Test(arguments: [[0], [1], [0, 1, 2]], [shop, nil])
    func aForeignNodeAtTheAddressOfAMemberGetsNothing(configured: [Int], id: ClusterID?) async throws {
        let cluster = try await FakeCluster(count: 3, clusterID: id)
        let client = try cluster.client(of: configured)
        #expect(try await client.answeringMembers() == [1, 2, 3])
        await cluster.restart([0], firstNode: 11, clusterID: staging)
        try await client.writeEverywhere()

        let status = try await client.gatherStatus(timeout: .seconds(20))
        #expect(status.reports.map(\.me.rawValue) == [2, 3])
        let silence = try #require(status.silences[NodeID(rawValue: 1)])
        #expect(silence.reason?.contains("000000000000000b") == true && !silence.isRefusal)
        // Backup and repair ask one member in this way.
        await #expect(throws: GyreError.self) {
            try await client.ask(NodeID(rawValue: 1), .admin(.status), until: .now() + .seconds(20))
        }
        #expect(cluster.nodes[0].frameCount == 0)
    }

    @Test(arguments: [[0], [0, 1, 2]])
    func aClientAdoptsTheClusterThatReplacedItsOwn(configured: [Int]) async throws {
        let cluster = try await FakeCluster(count: 3, clusterID: shop)
        let client = try cluster.client(of: configured)
        #expect(try await client.answeringMembers() == [1, 2, 3])
        await cluster.restart([2, 1, 0], firstNode: 11, clusterID: staging)
        try await client.writeEverywhere()
        #expect(try await client.answeringMembers() == [11, 12, 13])
    }

    enum Obstacle: CaseIterable { case givenID, command, disagreement, deadAddress }

    @Test(arguments: Obstacle.allCases)
    func aClientDoesNotAdoptANewCluster(_ obstacle: Obstacle) async throws {
        let cluster = try await FakeCluster(count: 2, clusterID: shop)
        let client = try cluster.client(of: [0, 1]) { options in
            if obstacle == .givenID { options.clusterID = "000000000000000A" }
            if obstacle == .command { options.adoptsNewCluster = false }
        }
        #expect(try await client.answeringMembers() == [1, 2])
        if obstacle == .deadAddress { try await cluster.nodes[1].stopListening() }
        await cluster.restart(
            [1], firstNode: 11, clusterID: obstacle == .disagreement ? ClusterID(rawValue: 0xC) : staging)
        await cluster.restart([0], firstNode: 11, clusterID: staging)
        let error = await #expect(throws: GyreError.self) { try await client.write() }
        #expect(error?.code == .noNodeReachable)
        #expect(cluster.nodes.map(\.frameCount) == [0, 0])
    }

    @Test func aClientReachesEveryMemberWhileItsClusterGetsAnID() async throws {
        let cluster = try await FakeCluster(count: 3, clusterID: nil)
        let client = try cluster.client(of: [0])
        #expect(try await client.answeringMembers() == [1, 2, 3])
        let steps: [(index: Int, id: ClusterID?)] = [
            (0, nil), (1, nil), (2, nil), (1, shop), (0, nil), (2, nil), (0, shop), (2, shop),
        ]
        for step in steps {
            await cluster.restart([step.index], clusterID: step.id)
            try await client.writeEverywhere()
            #expect(try await client.answeringMembers() == [1, 2, 3], "after \(step)")
        }
    }

    @Test func aWaitingNodeDoesNotDecideWhichNodesAreAccepted() {
        let address = PeerAddress(host: "127.0.0.1", port: 1)
        var expected = ExpectedCluster(id: nil)
        let isLearned = expected.learn(statusReport(of: 1, clusterID: nil, members: [(1, address)], state: .joining))
        let objection = expected.admit(NodeID(rawValue: 2), clusterID: shop)
        #expect(isLearned && objection == nil && expected.id == shop)
        let waiting = Welcome(
            protocolVersion: FormatVersion.current.rawValue, cluster: "test", node: NodeID(rawValue: 1))
        #expect(expected.successor(namedBy: [waiting]) == nil)
    }
}
