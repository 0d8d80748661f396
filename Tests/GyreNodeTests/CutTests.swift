import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import NIOCore
import TestSize
import Testing

/// Connections stay open, nobody is dead yet, and the client would wait ten seconds, as those of Redis do.
@Suite("A cut in the network")
struct CutTests {
    enum Kind: CaseIterable {
        case put, putIfAbsent, get
    }

    private func request(_ kind: Kind, _ key: Int, _ cluster: TestCluster) throws -> ClientRequest {
        let name = try cluster.name("k\(key)")
        guard kind != .get else { return .get(GetRequest(name: name)) }
        return .put(
            PutRequest(
                id: RequestID(client: 9, sequence: UInt64(key + 1)), name: name, seen: .overwrite,
                value: ByteBuffer(string: "v"), ifAbsent: kind == .putIfAbsent))
    }

    /// The places of a key's owners among the nodes, the first one first.
    private func owners(_ cluster: TestCluster) throws -> [Int] {
        let (ring, token) = (cluster.nodes[0].node.ring, try cluster.name("k0").token)
        return ring.owners(of: ring.partition(of: token)).compactMap { cluster.ids.firstIndex(of: $0) }
    }

    /// Each key alone, so that none gains by what another has found out.
    @Test(arguments: [(3, 1), (5, 1), (5, 2), (5, 3), (7, 2), (7, 4)], Kind.allCases)
    func everyRequestIsAnsweredInTime(_ nodes: (all: Int, together: Int), _ kind: Kind) throws {
        for key in 0..<8 {
            let cluster = try TestCluster(count: nodes.all)
            cluster.silent = Set(cluster.ids.dropFirst(nodes.together))
            cluster.ask(0, try self.request(kind, key, cluster), timeout: .seconds(10))
            // A read may be handed to a second owner.
            cluster.advance(.milliseconds(kind == .get ? 3_000 : 2_000))
            #expect(cluster.latestAnswer(0) != nil, "k\(key)")
        }
    }

    /// The system gives a connection up after some seconds of a cut, and its peer is not dead at once.
    @Test(arguments: [400, 800, 1_200, 1_400])
    func silenceStillCountsWhenTheConnectionIsLost(after milliseconds: Int64) throws {
        let cluster = try TestCluster(count: 3)
        cluster.silent = [cluster.ids[1], cluster.ids[2]]
        cluster.ask(0, try self.request(.putIfAbsent, 0, cluster), timeout: .seconds(10))
        cluster.advance(.milliseconds(milliseconds))
        for peer in cluster.ids.dropFirst() { cluster.deliver(0, .peerDown(peer)) }
        cluster.advance(.milliseconds(1_900 - milliseconds))
        guard case .failed(.unavailable)? = cluster.latestAnswer(0) else { return #expect(Bool(false)) }
    }

    @Test func othersStandInForSilentOwners() throws {
        let cluster = try TestCluster(count: 5)
        let (owners, name) = (try self.owners(cluster), try cluster.name("k0"))
        cluster.silent = Set(owners.dropFirst().map { cluster.ids[$0] })
        cluster.ask(owners[0], try self.request(.put, 0, cluster), timeout: .seconds(10))
        cluster.advance(.milliseconds(1_100))
        guard case .stored? = cluster.latestAnswer(owners[0]) else {
            return #expect(Bool(false), "\(String(describing: cluster.latestAnswer(owners[0])))")
        }
        for owner in cluster.silent { #expect(cluster.nodes.count { $0.disk.hint(name, for: owner) != nil } == 1) }
    }

    @Test func writeThatWasGivenUpStillReachesItsOwners() throws {
        let cluster = try TestCluster(count: 3)
        cluster.silent = [cluster.ids[1], cluster.ids[2]]
        cluster.ask(0, try self.request(.put, 0, cluster), timeout: .seconds(10))
        cluster.advance(.seconds(2))
        #expect(cluster.latestAnswer(0) == .failed(.unknown(needed: 2, got: 1)))
        cluster.silent = []
        cluster.advance(.seconds(4))
        for node in cluster.nodes { #expect(node.disk.siblings(try cluster.name("k0")) != nil) }
    }

    /// They answer probes meanwhile.
    @Test(arguments: Kind.allCases)
    func ownersWithSlowDisksAreWaitedFor(_ kind: Kind) throws {
        let cluster = try TestCluster(count: 5)
        let owners = try self.owners(cluster)
        for owner in owners.dropFirst() { cluster.nodes[owner].diskStuck = true }
        cluster.ask(owners[0], try self.request(kind, 0, cluster), timeout: .seconds(10))
        cluster.advance(.milliseconds(2_500))
        #expect(cluster.latestAnswer(owners[0]) == nil)
        for owner in owners { cluster.nodes[owner].diskStuck = false }
        for owner in owners { cluster.flush(owner) }
        cluster.advance(.milliseconds(200))
        let answer = try #require(cluster.latestAnswer(owners[0]))
        if case .failed(let failure) = answer { Issue.record("\(failure)") }
        #expect(cluster.nodes[owners[0]].node.counters.fallbacks == 0)
    }

    /// What peers have said meanwhile may not be read yet.
    @Test func nodeThatStoodStillBlamesNobody() throws {
        let cluster = try TestCluster(count: 3)
        cluster.silent = [cluster.ids[1], cluster.ids[2]]
        cluster.ask(0, try self.request(.put, 0, cluster), timeout: .seconds(10))
        cluster.advance(.milliseconds(300))
        cluster.silent.insert(cluster.ids[0])
        cluster.advance(.seconds(3))
        cluster.silent.remove(cluster.ids[0])
        cluster.advance(.milliseconds(100))
        #expect(cluster.latestAnswer(0) == nil)
    }

    @Test func heldWriteIsNotHandedToTheOwnerThatItsHoldHasPassedBy() throws {
        let cluster = try TestCluster(count: 4)
        let owners = try self.owners(cluster)
        let stranger = try #require(cluster.nodes.indices.first { !owners.contains($0) })
        cluster.silent = [cluster.ids[owners[0]]]
        cluster.ask(stranger, try self.request(.putIfAbsent, 0, cluster), timeout: .seconds(10))
        cluster.advance(.milliseconds(500))
        guard case .stored? = cluster.latestAnswer(stranger) else { return #expect(Bool(false)) }
    }

    /// The holder may still write, so nobody else gets the object.
    @Test(arguments: 0..<3)
    func nobodyWaitsLongBehindAHolderThatIsCutOff(holder: Int) throws {
        let cluster = try TestCluster(count: 3)
        let get = GetRequest(name: try cluster.name("k0"), lock: RequestID(client: 7, sequence: 1))
        #expect(cluster.ask(holder, .get(get), timeout: .seconds(10)) == .notFound(context: VersionVector()))
        cluster.silent = [cluster.ids[holder]]
        let waiter = (holder + 1) % 3
        cluster.ask(waiter, try self.request(.putIfAbsent, 0, cluster), timeout: .seconds(10))
        cluster.advance(.seconds(2))
        switch cluster.latestAnswer(waiter) {
        case .failed(.unavailable), .failed(.lockTimeout): break
        case let answer: Issue.record("\(String(describing: answer))")
        }
    }

    /// Each node asks again as soon as it is answered, as for a counter that many clients share. The cut comes while one of them holds the object.
    @Test(arguments: [(3, 2), (5, 2), (5, 3), (5, 4)])
    func nobodyWaitsLongForAnObjectThatAllWant(nodes: Int, together: Int) throws {
        for (holder, key) in (0..<nodes).flatMap({ holder in
            (0..<TestSize.choose(short: 1, long: 4)).map { (holder, $0) }
        }) {
            let cluster = try TestCluster(count: nodes)
            let name = try cluster.name("k\(key)")
            var asked: [Int: (id: RequestID, at: Instant, hasRead: Bool)] = [:]
            var sequence: UInt64 = 0
            func hold(at node: Int) {
                sequence += 1
                let id = RequestID(client: 7, sequence: sequence)
                asked[node] = (id, cluster.now.instant, false)
                cluster.ask(node, .get(GetRequest(name: name, lock: id)), timeout: .seconds(10))
            }
            for node in 0..<nodes { hold(at: (holder + node) % nodes) }
            cluster.silent = Set(cluster.ids.dropFirst(together))
            var longest = TimeSpan.zero
            for _ in 0..<300 {
                for node in 0..<together {
                    let (id, at, hasRead) = try #require(asked[node])
                    longest = max(longest, cluster.now.instant.since(at))
                    switch cluster.nodes[node].answers.popLast()?.1 {
                    case nil: continue
                    case .failed: hold(at: node)
                    case _ where hasRead: hold(at: node)
                    default:
                        asked[node]?.hasRead = true
                        cluster.ask(node, .put(PutRequest(id: id, name: name, seen: .overwrite, value: name.key)))
                    }
                }
                cluster.advance(.milliseconds(20))
            }
            #expect(longest <= .seconds(2), "k\(key) is held by \(holder)")
        }
    }

    @Test func nothingIsWaitedForWhereAllOwnersAreDead() throws {
        let cluster = try TestCluster(count: 5)
        let owners = try self.owners(cluster)
        let stranger = try #require(cluster.nodes.indices.first { !owners.contains($0) })
        cluster.silent = Set(owners.map { cluster.ids[$0] })
        cluster.advance(.seconds(20))
        let answer = cluster.ask(stranger, try self.request(.putIfAbsent, 0, cluster), timeout: .seconds(10))
        #expect(answer == .failed(.unavailable(needed: 2, got: 0)))
    }
}
