import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import NIOCore

/// How many owners of a partition a clear must hear from, in order to find every acknowledged write.
///
/// W nodes have acknowledged the write, each for a different owner. A node that has stored it as a hint is absent
/// itself, makes its target absent, or has delivered it. If fewer than W nodes are absent or silent, one of the owners
/// that answer therefore has the write.
struct ClearQuorum {
    let absent: [NodeID]
    /// A clear also asks at least R owners, so that it finds whatever a read is certain to find.
    let reads: Int
    let writes: Int

    /// The number of `owners` that must answer, not counting absent ones. It exceeds them if W nodes are absent.
    func needed(of owners: ArraySlice<NodeID>) -> Int {
        max(1, self.countPresent(owners) + self.absent.count - self.writes + 1)
    }

    func countPresent(_ nodes: some Sequence<NodeID>) -> Int { nodes.count { !self.absent.contains($0) } }
}

extension Node {
    /// A bucket with keys in more Merkle leaves of this node is surveyed one run of partitions at a time.
    private static let smallBucketLeavesMax = 1_024

    /// The quorum for a page with an exact cutoff, or nil for any other page.
    mutating func clearQuorum(for request: ClearRequest) -> ClearQuorum? {
        guard request.moment.isExact else { return nil }
        // Without fallbacks, a hint never counts toward W.
        return ClearQuorum(
            absent: self.allowsFallbacks(in: request.bucket) ? request.moment.absent : [],
            reads: self.neededToList(request.bucket), writes: self.standardWrites(of: request.bucket).ofRead)
    }

    /// Returns the nodes that must list the next range of the ring for a clear, and the end of that range.
    mutating func run(toClear request: ClearRequest, leftOut: [NodeID]) throws(Failure) -> (
        nodes: [NodeID], last: Token
    ) {
        guard let quorum = self.clearQuorum(for: request) else {
            let needed = self.neededToList(request.bucket)
            let run = self.run(from: request.from, needed: needed, leftOut: leftOut, keeping: self.me)
            guard run.nodes.count >= needed else { throw Tally(got: run.nodes.count, needed: needed).failure }
            return run
        }
        var partition = self.ring.partition(of: request.from.first).index
        var nodes = try self.owners(toClear: partition, quorum, leftOut: leftOut)
        // A survey needs no merge of records, so one round among all nodes covers a small bucket. In a large bucket,
        // most nodes would read far ahead in vain.
        let mayAddNodes = request.isSurvey && self.isSmall(request.bucket)
        // A partition without a quorum ends the run. Its failure is reported by the page that begins with it.
        while partition + 1 < self.options.partitionCount,
            let further = try? self.owners(toClear: partition + 1, quorum, leftOut: leftOut)
        {
            let added = further.filter { !nodes.contains($0) }
            guard mayAddNodes || added.isEmpty && further.count == nodes.count else { break }
            nodes += added
            partition += 1
        }
        return (nodes, self.lastToken(of: partition))
    }

    /// All owners of a partition that can list it, except for slow ones that the quorum does not need.
    private func owners(toClear partition: Int, _ quorum: ClearQuorum, leftOut: [NodeID]) throws(Failure) -> [NodeID] {
        let owners = self.ring.owners(of: PartitionID(index: partition))
        let needed = quorum.needed(of: owners)
        let absentOwners = owners.count - quorum.countPresent(owners)
        let nodes = self.ownersToList(partition, needed: max(quorum.reads, needed + absentOwners), leftOut: leftOut)
        let least = max(quorum.reads, owners.count - quorum.writes + 1)
        guard nodes.count >= least else { throw Tally(got: nodes.count, needed: least).failure }
        guard quorum.countPresent(nodes) >= needed else { throw .absentNodes }
        return nodes
    }

    private func isSmall(_ bucket: ByteBuffer) -> Bool {
        guard self.options.trees.isOn else { return false }
        let leaves = self.trees.buckets.runs(
            of: bucket, from: Token(rawValue: 0), through: Token(rawValue: .max), leavesMax: Self.smallBucketLeavesMax)
        return leaves.next == nil
    }
}
