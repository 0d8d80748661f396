import GyreBase
import GyreMerkle
import GyreStorage
import NIOCore
import Testing

@testable import GyreNode

extension FakeHost: TreeHost {
    func nextUncountedLeaf(skipping damaged: Set<Int>) -> LeafID? { nil }
    func noteScanned(_ objects: [ListedObject], in partition: Int, leaves: Range<Int>, corrected: LeafSet) {}
}

@Suite final class MerkleTreesTests {
    private var host: FakeHost
    private let name: ObjectName
    private let partition: Int
    private let change: RecordChange

    /// The store has one record.
    init() throws {
        var host = try FakeHost()
        let name = try FakeHost.name("k")
        var change: RecordChange?
        let reply = host.testDisk.answer(.merge(StorageTag(rawValue: 0), name, record: FakeHost.record("v")))
        if case .merged(_, _, let merged) = reply.outcome { change = merged }
        self.host = host
        self.name = name
        self.partition = host.forest.shape.partition(of: name.token)
        self.change = try #require(change)
    }

    private var withoutTrees: RecoveredState {
        var recovered = self.host.testDisk.engine.recovered
        recovered.trees = RecoveredTrees()
        return recovered
    }

    private func makeTrees(_ recovered: RecoveredState) -> MerkleTrees<FakeHost> {
        let trees = MerkleTrees<FakeHost>(
            options: self.host.options.trees, shape: self.host.forest.shape, salt: self.host.forest.salt)
        trees.recover(recovered, &self.host)
        return trees
    }

    private func scan(_ trees: MerkleTrees<FakeHost>) throws {
        for _ in 0..<20 {
            trees.onTick(&self.host)
            while let (work, outcome) = self.host.nextDiskReply() {
                if case .treeScan = work { trees.onScanned(outcome, &self.host) }
            }
        }
        try trees.checkInvariants()
    }

    @Test func aScanBuildsTheTreeThatTheChangesGive() throws {
        let followed = self.makeTrees(RecoveredState())
        followed.apply(self.change, of: self.name)
        let scanned = self.makeTrees(self.withoutTrees)
        #expect(scanned.root(of: self.partition) == nil)
        try self.scan(scanned)
        #expect(scanned.root(of: self.partition) == followed.root(of: self.partition))
        #expect(followed.root(of: self.partition) != 0)
        followed.applyRemoval(of: self.name, digest: self.change.after)
        #expect(followed.root(of: self.partition) == 0)
    }

    @Test func aSuspectLeafIsUnreliableUntilItIsRebuilt() throws {
        let trees = self.makeTrees(RecoveredState())
        trees.suspect(trees.leaf(of: self.name.token))
        #expect(trees.reliableForest.root(of: self.partition) == nil)
        try self.scan(trees)
        #expect(self.host.counters.leavesCorrected == 1)
        #expect(trees.reliableForest.root(of: self.partition) ?? 0 != 0)
    }

    @Test func aDamagedPartitionGetsNoTree() throws {
        self.host.testDisk.refuses = { _ in true }
        let trees = self.makeTrees(self.withoutTrees)
        try self.scan(trees)
        #expect(trees.isDamaged(self.partition))
        #expect(trees.root(of: self.partition) == nil)
    }
}
