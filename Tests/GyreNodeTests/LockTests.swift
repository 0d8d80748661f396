import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

/// Reading an object and then writing it is one step, through whatever nodes clients come.
@Suite struct LockTests {
    private func putIfAbsent(_ cluster: TestCluster, _ text: String, _ key: String) throws -> ClientRequest {
        guard case .write(.put(var put)) = try cluster.put(text, key, seen: .overwrite) else { return .admin(.status) }
        put.ifAbsent = true
        return .put(put)
    }

    /// Reads through a node and holds what is there.
    private func hold(_ cluster: TestCluster, _ index: Int, _ id: RequestID, _ key: String) throws -> ClientResponse? {
        cluster.ask(index, .get(GetRequest(name: try cluster.name(key), lock: id)), timeout: .seconds(3))
    }

    @Test func oneOfSeveralPutsThatComeTogetherFindsNothing() throws {
        let cluster = try TestCluster(count: 3)
        // All begin before any disk answers.
        for node in cluster.nodes { node.diskStuck = true }
        for index in 0..<3 { cluster.ask(index, try self.putIfAbsent(cluster, "v\(index)", "k")) }
        for node in cluster.nodes { node.diskStuck = false }
        for index in 0..<3 { cluster.flush(index) }
        cluster.advance(.milliseconds(100))
        let answers = cluster.nodes.flatMap { $0.answers.map(\.1) }
        #expect(answers.count == 3)
        #expect(answers.count { if case .stored = $0 { true } else { false } } == 1)
        #expect(answers.count { $0 == .failed(.exists) } == 2)
        #expect(values(cluster.ask(0, .get(GetRequest(name: try cluster.name("k"), reads: .all)))).count == 1)
    }

    @Test func anOwnerThatWasAwayKnowsWhatIsThere() throws {
        let cluster = try TestCluster(count: 3)
        cluster.silent = [cluster.ids[2]]
        for other in 0..<2 { cluster.deliver(other, .peerDown(cluster.ids[2])) }
        for index in 0..<8 { cluster.ask(0, try cluster.put("old", "k\(index)", seen: .overwrite)) }
        cluster.silent = []
        cluster.connect()
        for index in 0..<8 {
            #expect(cluster.nodes[2].disk.siblings(try cluster.name("k\(index)")) == nil, "it is behind")
            #expect(cluster.ask(2, try self.putIfAbsent(cluster, "new", "k\(index)")) == .failed(.exists))
        }
    }

    @Test func whoComesSecondReadsWhatTheFirstHasWritten() throws {
        let cluster = try TestCluster(count: 3)
        cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))
        let (first, second) = (RequestID(client: 7, sequence: 1), RequestID(client: 7, sequence: 2))
        let read = try self.hold(cluster, 0, first, "k")
        #expect(values(read) == ["v"])
        #expect(try self.hold(cluster, 1, second, "k") == nil, "it waits")
        // Reads and plain writes do not.
        #expect(values(cluster.ask(2, .get(GetRequest(name: try cluster.name("k"))))) == ["v"])
        let delete = DeleteRequest(
            id: RequestID(client: 7, sequence: 3), name: try cluster.name("k"), seen: .given(context(read)))
        cluster.ask(0, .delete(delete))
        #expect(cluster.nodes[1].answers.isEmpty)
        cluster.deliver(0, .release(first))
        guard case .notFound = cluster.nodes[1].answers.first?.1 else {
            Issue.record("\(cluster.nodes[1].answers)")
            return
        }
        cluster.deliver(1, .release(second))
        #expect(try self.hold(cluster, 2, first, "k") != nil, "nobody holds it any more")
    }

    @Test func aSilentOwnerIsPassedByWithinHalfASecond() throws {
        for silent in 0..<3 {
            let cluster = try TestCluster(count: 3)
            cluster.silent = [cluster.ids[silent]]
            let asked = (silent + 1) % 3
            for index in 0..<4 { cluster.ask(asked, try self.putIfAbsent(cluster, "v", "k\(index)")) }
            cluster.advance(.milliseconds(500))
            let stored = cluster.nodes[asked].answers.count { if case .stored = $0.1 { true } else { false } }
            #expect(stored == 4, "with node \(silent) silent: \(cluster.nodes[asked].answers.map(\.1))")
        }
    }

    @Test func aHolderThatDiedKeepsNobodyWaiting() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(2))
        cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))
        #expect(values(try self.hold(cluster, 0, RequestID(client: 7, sequence: 1), "k")) == ["v"])
        cluster.silent = [cluster.ids[0]]
        for other in 1..<3 { cluster.deliver(other, .peerDown(cluster.ids[0])) }
        #expect(try self.hold(cluster, 1, RequestID(client: 7, sequence: 2), "k") == nil)
        cluster.advance(.milliseconds(1_500))
        #expect(cluster.latestAnswer(1) == nil, "it may still write")
        cluster.advance(.milliseconds(400))
        #expect(values(cluster.latestAnswer(1)) == ["v"])
    }

    @Test func aSlowDiskGetsMoreTimeThanOneLease() throws {
        let cluster = try TestCluster(count: 3)
        let id = RequestID(client: 7, sequence: 1)
        _ = try self.hold(cluster, 0, id, "k")
        cluster.nodes[0].diskStuck = true
        let put = PutRequest(id: id, name: try cluster.name("k"), seen: .overwrite, value: ByteBuffer(string: "v"))
        #expect(cluster.ask(0, .put(put), timeout: .seconds(3)) == nil)
        cluster.advance(.milliseconds(1_800))
        cluster.nodes[0].diskStuck = false
        cluster.flush(0)
        guard case .stored = cluster.latestAnswer(0) else {
            Issue.record("\(cluster.nodes[0].answers)")
            return
        }
    }

    @Test func theWriteOfAHolderEndsItsHold() throws {
        let cluster = try TestCluster(count: 3)
        cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))
        let (first, second) = (RequestID(client: 7, sequence: 1), RequestID(client: 7, sequence: 2))
        let read = try self.hold(cluster, 0, first, "k")
        #expect(try self.hold(cluster, 1, second, "k") == nil, "it waits")
        let delete = DeleteRequest(id: first, name: try cluster.name("k"), seen: .given(context(read)))
        guard case .stored = cluster.ask(0, .delete(delete)), case .notFound = cluster.nodes[1].answers.first?.1 else {
            Issue.record("\(cluster.nodes.map { $0.answers.map(\.1) })")
            return
        }
    }

    /// An owner may have let somebody else in by then.
    @Test func aWriteThatComesTooLateIsNotDone() throws {
        let cluster = try TestCluster(count: 3)
        cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))
        let id = RequestID(client: 7, sequence: 1)
        let read = try self.hold(cluster, 0, id, "k")
        cluster.advance(.milliseconds(2_100))
        let delete = DeleteRequest(id: id, name: try cluster.name("k"), seen: .given(context(read)))
        #expect(cluster.ask(0, .delete(delete)) == .failed(.overloaded))
        #expect(values(cluster.ask(1, .get(GetRequest(name: try cluster.name("k"))))) == ["v"])
    }

    /// The word that it holds the object has waited in its socket, and the owners have long let somebody else in.
    @Test(arguments: 0..<3)
    func aNodeThatStoodStillDoesNotGoByAnOldGrant(late: Int) throws {
        let cluster = try TestCluster(count: 3)
        let ids = (0..<2).map { RequestID(client: 7, sequence: $0) }
        let other = (late + 1) % 3
        _ = try self.hold(cluster, other, ids[0], "k")
        #expect(try self.hold(cluster, late, ids[1], "k") == nil)
        cluster.silent = [cluster.ids[late]]
        cluster.sent = []
        cluster.deliver(other, .release(ids[0]))
        cluster.advance(.seconds(6))
        cluster.silent = []
        for (from, to, message) in cluster.sent where to == cluster.ids[late] {
            if case .lock = message { cluster.deliver(late, .peer(from, message)) }
        }
        let put = PutRequest(id: ids[1], name: try cluster.name("k"), seen: .overwrite, value: ByteBuffer(string: "v"))
        #expect(cluster.ask(late, .put(put)) == .failed(.overloaded))
    }

    /// Only one owner knows of it, and two others could outvote it.
    @Test func aWriteThatStandInsTookIsSeen() throws {
        let cluster = try TestCluster(count: 5)
        let name = try cluster.name("k")
        guard case .location(let place) = cluster.ask(0, .admin(.locate(name))) else { return }
        let owners = place.owners.compactMap { cluster.ids.firstIndex(of: $0) }
        cluster.silent = Set(place.owners.dropFirst())
        for other in cluster.nodes.indices where !owners.dropFirst().contains(other) {
            for owner in place.owners.dropFirst() { cluster.deliver(other, .peerDown(owner)) }
        }
        guard case .stored = cluster.ask(owners[0], try cluster.put("old", "k", seen: .overwrite)) else {
            Issue.record("a stand-in should take it")
            return
        }
        cluster.silent = []
        cluster.connect()
        #expect(cluster.nodes[owners[1]].disk.siblings(name) == nil, "its hint is outstanding")
        #expect(cluster.ask(owners[1], try self.putIfAbsent(cluster, "new", "k")) == .failed(.exists))
    }

    @Test func aPutBesideThatWasNotSeenStays() throws {
        let cluster = try TestCluster(count: 3)
        let id = RequestID(client: 7, sequence: 1)
        guard case .notFound(let seen) = try self.hold(cluster, 0, id, "k") else { return }
        cluster.ask(1, try cluster.put("plain", "k", seen: .overwrite))
        let put = PutRequest(
            id: id, name: try cluster.name("k"), seen: .given(seen), value: ByteBuffer(string: "held"))
        cluster.ask(0, .put(put))
        let read = cluster.ask(2, .get(GetRequest(name: try cluster.name("k"), reads: .all)))
        #expect(values(read) == ["held", "plain"])
        guard case .found(let record) = read else { return }
        let shown = try Siblings(encoded: record).showingLatest().versions.map { String(buffer: $0.value) }
        #expect(shown == ["plain"], "the one that was not seen is the later one")
    }

    @Test func aClientThatAsksAgainIsToldThatItsOwnPutWasStored() throws {
        let cluster = try TestCluster(count: 3)
        let put = try self.putIfAbsent(cluster, "v", "k")
        guard case .stored = cluster.ask(1, put), case .stored = cluster.ask(1, put) else {
            Issue.record("\(cluster.nodes[1].answers.map(\.1))")
            return
        }
    }

    @Test func aWriteThatTheReaderDidNotSeeIsTheLaterOne() {
        let wall = WallTime(milliseconds: 10_000)
        let read = HybridTime(wall: WallTime(milliseconds: 4_000), logical: 3)
        let beside = HybridTime(wall: WallTime(milliseconds: 9_500), logical: 0)
        #expect(HybridTime(afterReading: read, at: wall) > read)
        #expect(HybridTime(afterReading: read, at: wall) < beside)
        #expect(HybridTime(afterReading: beside, at: wall) > beside)
        #expect(read.next > read)
        #expect(HybridTime(afterReading: nil, at: WallTime(milliseconds: 5)) == .zero)
    }
}
