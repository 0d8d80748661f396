import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

/// What a node does when its store refuses a scan because of a damaged block.
struct FailedScanTests {
    private let cluster: TestCluster
    private let name: ObjectName

    init() throws {
        self.cluster = try TestCluster(count: 3)
        self.name = try self.cluster.name("k")
        self.cluster.ask(0, try self.cluster.put("v", "k", seen: .overwrite))
    }

    private func damage(_ index: Int) {
        let token = self.name.token
        self.cluster.nodes[index].disk.refuses = { request in
            guard case .list(_, let range) = request else { return false }
            return range.runs.contains { $0.contains(token) }
        }
    }

    @Test func aListingUsesOtherOwnersOrFails() {
        let request = ClientRequest.list(ListRequest(bucket: self.name.bucket, limit: 10))
        self.damage(0)
        #expect(self.cluster.ask(0, request) == .listed(ListedNames(names: [self.name.key], next: nil)))
        self.damage(1)
        #expect(self.cluster.ask(0, request) == .failed(.unavailable(needed: 2, got: 1)))
    }

    @Test func theTreesOfTheOtherPartitionsAreBuilt() throws {
        self.damage(0)
        self.cluster.nodes[0].disk.loseTrees()
        try self.cluster.restart(0)
        self.cluster.advance(.seconds(1))
        #expect(self.cluster.nodes[0].node.treesBuilt == 15)
        #expect(self.cluster.nodes[0].disk.refusals == 1)
    }

    @Test func hintsAreDeliveredOnceTheyCanBeListed() throws {
        for node in 0..<2 { self.cluster.deliver(node, .peerDown(self.cluster.ids[2])) }
        self.cluster.ask(0, try self.cluster.put("v", "missed", seen: .overwrite))
        let missed = try self.cluster.name("missed")
        self.cluster.nodes[0].disk.refuses = { if case .hint(_, .list) = $0 { true } else { false } }
        self.cluster.connect()
        self.cluster.advance(.milliseconds(500))
        #expect(self.cluster.nodes[0].disk.refusals == 1)
        self.cluster.nodes[0].disk.refuses = { _ in false }
        self.cluster.advance(.seconds(1))
        #expect(self.cluster.nodes[0].disk.hint(missed, for: self.cluster.ids[2]) == nil)
        #expect(self.cluster.nodes[2].disk.siblings(missed) != nil)
    }
}
