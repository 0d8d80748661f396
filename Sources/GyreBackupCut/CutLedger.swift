package import GyreBase
package import GyreMerkle
package import GyreMessages

/// Tracks a backup's *cut*, which consists of one snapshot (*view*) per node (docs/internals/backups.md). It records
/// which views can be read, what must be added to the owners' records, and whether the result is consistent.
package struct CutLedger: Sendable {
    package let report: CutReport
    /// The division of the token space into partitions.
    package let shape: MerkleShape
    /// The view number of each node whose view has not failed.
    private var views: [NodeID: UInt64] = [:]
    private var absentNodes: Set<NodeID>
    /// The nodes whose views have records that cannot be read.
    private var damagedNodes: Set<NodeID> = []
    /// By partition: the prepared records of committed transactions.
    private var prepared: [Int: [CutAdditions.Prepared]] = [:]
    /// By partition: the sources of hints, and of records on nodes that are not owners.
    private var streams: [Int: [CutAdditions.Stream]] = [:]
    private var unresolvedCount = 0
    private var hasLostAdditions = false

    /// Returns nil unless `report` describes a cut that was taken.
    package init?(_ report: CutReport) {
        guard report.outcome == .taken, let shape = try? MerkleShape(partitionCount: report.owners.count) else {
            return nil
        }
        self.shape = shape
        self.report = report
        self.absentNodes = Set(report.absent)
        for view in report.views { self.views[view.node] = view.number }
    }

    /// The members without a usable view, sorted.
    package var absent: [NodeID] { self.absentNodes.sorted() }

    /// The number of a node's view; nil if the node is absent.
    package func view(of node: NodeID) -> UInt64? { self.views[node] }

    /// Records that a view could not be read. Its node counts as down from now on.
    package mutating func noteFailure(of node: NodeID) {
        self.views[node] = nil
        self.absentNodes.insert(node)
    }

    /// Records that a view has an unreadable record. Its other records are still used.
    package mutating func noteDamage(at node: NodeID) { self.damagedNodes.insert(node) }

    /// Processes the `ViewSurvey` of each view, and resolves the open transactions. A view whose survey is incomplete
    /// counts as failed.
    package mutating func resolve(_ surveys: [ViewSurvey]) {
        let complete = surveys.filter { $0.question == nil }.sorted { $0.node < $1.node }
        let surveyed = Set(complete.map(\.node))
        for view in self.report.views where !surveyed.contains(view.node) { self.noteFailure(of: view.node) }
        var transactions: [TransactionID: PreparedTransaction] = [:]
        for survey in complete {
            self.addStreams(of: survey)
            if survey.isDamaged { self.noteDamage(at: survey.node) }
            for (id, record) in survey.transactions {
                transactions[id, default: PreparedTransaction()].add(record, from: survey.node)
            }
        }
        for (_, transaction) in transactions.sorted(by: { $0.key < $1.key }) where !transaction.entries.isEmpty {
            switch transaction.resolution(surveyed: surveyed) {
            case .commit: self.addRecords(of: transaction)
            case .abort: break
            case .unknown: self.unresolvedCount += 1
            }
        }
    }

    private mutating func addStreams(of survey: ViewSurvey) {
        // Read former owners too. Until its handoff, one may have the only copy of a write that arrived as a hint.
        for partition in survey.storedPartitions.map({ Int($0) }) where self.report.owners.indices.contains(partition) {
            guard !self.report.owners[partition].contains(survey.node) else { continue }
            self.streams[partition, default: []].append(CutAdditions.Stream(node: survey.node, target: nil))
        }
        for (target, partitions) in survey.hintedPartitions {
            for partition in partitions {
                self.streams[Int(partition), default: []].append(CutAdditions.Stream(node: survey.node, target: target))
            }
        }
    }

    private mutating func addRecords(of transaction: PreparedTransaction) {
        var records: [NamedRecord] = []
        var holders: [ObjectName: [NodeID]] = [:]
        for entry in transaction.entries {
            for record in entry.records {
                if holders[record.name] == nil { records.append(record) }
                holders[record.name, default: []].append(entry.holder)
            }
        }
        for record in records {
            let partition = self.shape.partition(of: record.name.token)
            let recordHolders = holders[record.name] ?? []
            // Ask the nodes that prepared the record first. The other owners may have merged it already.
            let sources = recordHolders + self.report.owners[partition].filter { !recordHolders.contains($0) }
            self.prepared[partition, default: []].append(CutAdditions.Prepared(record, sources: sources))
        }
    }

    /// The records that must be merged after those of the owners; nil if there are none.
    package func additions(in partition: Int) -> CutAdditions? {
        let prepared = self.prepared[partition] ?? []
        let streams = self.streams[partition] ?? []
        guard !prepared.isEmpty || !streams.isEmpty else { return nil }
        return CutAdditions(
            partition: partition, tokens: self.shape.tokens(of: partition), prepared: prepared, streams: streams)
    }

    /// Records that the additions of a partition have been read.
    package mutating func finish(_ additions: CutAdditions) {
        if additions.hasLostRecords { self.hasLostAdditions = true }
    }

    /// A warning that the backup may be inconsistent, or nil if it is consistent. `name` returns the name of a node.
    package func caveat(naming name: (NodeID) -> String) -> String? {
        let lacking = self.absentNodes.union(self.damagedNodes)
        let nodes = lacking.sorted().map(name).joined(separator: ", ")
        let cause =
            self.damagedNodes.isEmpty
            ? "could not be read" : "could not be read, or had corrupt or lost records that the backup may lack"
        if !lacking.isEmpty, lacking.count >= Int(self.report.leastWrites) {
            return "\(nodes) \(cause), and may have the only copies of writes that were acknowledged with "
                + "w=\(self.report.leastWrites)"
        }
        let lacksMajority = self.report.owners.contains { owners in
            owners.count(where: { lacking.contains($0) }) * 2 >= owners.count
        }
        if lacksMajority { return "\(nodes) \(cause), so some partitions lack a majority of their owners" }
        if self.unresolvedCount > 0 {
            return "an open transaction may be incomplete, because most of the nodes that decide it could not be read"
        }
        return self.hasLostAdditions ? "a hint or a record of a committed transaction could not be read" : nil
    }
}
