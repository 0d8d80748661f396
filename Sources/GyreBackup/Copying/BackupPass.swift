import GyreBase
import GyreClient
import GyreMerkle
import GyreMessages

/// One pass that brings every partition of a backup up to date with a source.
struct BackupPass: Sendable {
    private static let partitionsAtOnce = 4
    /// After this time without an answer, the operator is told which node the copy is waiting for.
    private static let stallNotice = Duration.seconds(5)

    /// The statistics of a pass, or of the copy of one partition.
    struct Outcome: Sendable {
        var keys: UInt64 = 0
        /// The number of records that came from nodes.
        var fetched: UInt64 = 0
        /// The owners that failed to answer.
        var silent: Set<NodeID> = []
    }

    let source: any BackupSource
    let writer: BackupWriter
    let salt: MerkleSalt
    /// The names of the members, for messages.
    let names: [NodeID: String]
    let meter: any BackupMeter
    /// False while the cluster can return to the previous release, which cannot read indexes with expiries.
    var hasAdoptedCurrent = true

    func run() async throws -> Outcome {
        let source = WatchedSource(self.source)
        return try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask {
                await source.watch(timeout: Self.stallNotice) { node in
                    self.meter.say("waiting for \(self.name(of: node)), which is not responding")
                }
            }
            defer { group.cancelAll() }
            return try await self.copyAll(from: source)
        }
    }

    private func copyAll(from source: WatchedSource) async throws -> Outcome {
        let base = try self.writer.flush()
        let shape = try MerkleShape(partitionCount: base.partitionCount)
        var indexes = IndexReader(self.writer.destination, .shared(base))
        var progress = BackupProgress(planned: shape.partitionCount)
        var total = Outcome()
        func next() throws -> PartitionIndex? { try indexes.next() }
        try await sideBySide(next: next, atOnce: Self.partitionsAtOnce) { (earlier: PartitionIndex) in
            try await self.copy(from: source, after: earlier, at: base.indexes[earlier.partition], shape: shape)
        } done: { (outcome: Outcome) in
            total.keys += outcome.keys
            total.fetched += outcome.fetched
            total.silent.formUnion(outcome.silent)
            progress.done += 1
            progress.keys = total.keys
            self.meter.show(progress)
        }
        try self.writer.checkpoint()
        return total
    }

    /// The names of `nodes`, sorted.
    func names(of nodes: Set<NodeID>) -> [String] { nodes.map(self.name).sorted() }

    private func name(of node: NodeID) -> String { self.names[node] ?? "\(node)" }

    private func copy(
        from source: WatchedSource, after earlier: PartitionIndex, at place: Manifest.Index?, shape: MerkleShape
    ) async throws
        -> Outcome
    {
        let copy = PartitionCopy(
            earlier, from: source, to: self.writer, shape: shape, salt: self.salt,
            hasAdoptedCurrent: self.hasAdoptedCurrent
        )
        let owners = self.source.owners(of: earlier.partition)
        var failures: [NodeID: GyreError] = [:]
        // Most records come from the first owner asked, so rotate the first owner across partitions.
        let turn = owners.isEmpty ? 0 : earlier.partition % owners.count
        for owner in owners[turn...] + owners[..<turn] {
            try Task.checkCancellation()
            do {
                try await copy.take(from: owner)
            } catch let error as GyreError {
                failures[owner] = error
            }
        }
        guard failures.count * 2 < owners.count else { throw self.missedMajority(of: earlier.partition, failures) }
        try await copy.takeAdditions()
        let keys = try copy.finish(earlierAt: place)
        return Outcome(keys: keys, fetched: copy.fetched, silent: Set(failures.keys))
    }

    private func missedMajority(of partition: Int, _ failures: [NodeID: GyreError]) -> GyreError {
        guard !failures.isEmpty else { return GyreError(.unavailable, "partition \(partition) has no owners") }
        let errors = failures.sorted { self.name(of: $0.key) < self.name(of: $1.key) }
        if let permanent = errors.first(where: { !$0.value.isTemporary }) { return permanent.value }
        let causes = errors.map { "\(self.name(of: $0.key)) (\($0.value.message))" }
        return GyreError(
            .unavailable,
            "a backup needs more than half of the owners of every partition, but could not read from "
                + causes.joined(separator: " and "),
            try: "run 'gyre status' to see which nodes are down")
    }
}
