import GyreBackupCut
import GyreBase
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore

/// Reads the records of one backup from the nodes' views (their snapshots at the cut), one request at a time.
final class SimCutReader {
    private let backups: SimBackups
    private var ledger: CutLedger
    private var contents = BackupContents()
    private var surveys: [ViewSurvey] = []
    private let salt = MerkleSalt(cluster: "simulated")
    private let shape: MerkleShape

    init(_ backups: SimBackups, _ ledger: CutLedger) {
        self.backups = backups
        self.ledger = ledger
        self.shape = ledger.shape
    }

    func start() {
        guard self.surveys.count < self.ledger.report.views.count else {
            self.ledger.resolve(self.surveys)
            return self.backups.later(.zero) { () throws(Violation) in try self.copy(0) }
        }
        self.continueSurvey(ViewSurvey(of: self.ledger.report.views[self.surveys.count].node))
    }

    /// Queries the view of `node`. `then` receives the response, or nil if the view has failed.
    private func ask(
        _ question: ViewQuestion, at node: NodeID, then: @escaping (CutResponse?) throws(Violation) -> Void
    ) {
        guard let view = self.ledger.view(of: node) else {
            return self.backups.later(.zero) { () throws(Violation) in try then(nil) }
        }
        self.backups.ask(.view(view, question), at: node) { response throws(Violation) in
            guard let response, response != .closed else {
                self.ledger.noteFailure(of: node)
                return try then(nil)
            }
            if case .compared(_, isDamaged: true) = response { self.ledger.noteDamage(at: node) }
            try then(self.withPlantedBug(response))
        }
    }

    private func withPlantedBug(_ response: CutResponse) -> CutResponse {
        switch (self.backups.world.options.plantedBug, response) {
        case (.backupWithoutPrepared?, .transactions): .transactions([], isComplete: true)
        case (.backupWithoutHints?, .partitions(_, .some, _)): .partitions([], target: nil, isDamaged: false)
        default: response
        }
    }

    private func continueSurvey(_ survey: ViewSurvey) {
        guard let question = survey.question else { return self.endSurvey(survey) }
        self.ask(question, at: survey.node) { response throws(Violation) in
            guard let response else { return self.endSurvey(survey) }
            var survey = survey
            guard survey.take(response) else { throw Violation("INV 40", "an invalid answer to \(question)") }
            self.continueSurvey(survey)
        }
    }

    private func endSurvey(_ survey: ViewSurvey) {
        self.surveys.append(survey)
        self.start()
    }

    /// Copies a partition from each of its owners, starting at index `place`, and then copies the remaining partitions.
    private func copy(_ partition: Int, from place: Int = 0) throws(Violation) {
        guard partition < self.shape.partitionCount else { return try self.backups.finish(self.contents, self.ledger) }
        let owners = self.ledger.report.owners[partition]
        guard place < owners.count else {
            guard let additions = self.ledger.additions(in: partition) else { return self.copyNext(after: partition) }
            return try self.add(additions, to: partition)
        }
        self.ask(.compare(partition: UInt32(partition), .leaves(mask: .max)), at: owners[place]) {
            response throws(Violation) in
            var changed: Set<Int>?
            if case .compared(.leaves(let sums), _)? = response { changed = try self.reuse(partition, leaves: sums) }
            self.list(partition, at: place, leaves: changed, after: nil)
        }
    }

    /// Copies the next partition after a random delay, so that faults can occur between two partitions.
    private func copyNext(after partition: Int) {
        self.backups.later(.microseconds(self.backups.random.within(0...20_000))) { () throws(Violation) in
            try self.copy(partition + 1)
        }
    }

    /// Reuses the previous backup's records in the Merkle leaves that match the owner's hashes in `sums`. Returns the
    /// indices of the leaves that differ.
    ///
    /// The owner's tree may be older than its view, so the result mixes two points in time, as an incremental backup
    /// does.
    private func reuse(_ partition: Int, leaves sums: [UInt64]) throws(Violation) -> Set<Int> {
        let known = self.backups.previous.filter { self.shape.partition(of: $0.name.token) == partition }
        var tree = MerkleTree()
        for entry in known {
            let digest = RecordDigest(of: entry.record, name: entry.name).rawValue
            tree.add(self.salt.element(entry.name.token, digest: digest), to: self.shape.leaf(of: entry.name.token))
        }
        let changed = Set(sums.indices.filter { sums[$0] != tree.leaf($0) })
        try self.contents.merge(known.filter { !changed.contains(self.shape.leaf(of: $0.name.token)) })
        return changed
    }

    /// Reads a partition from the owner at index `place`, and merges the records that fall into `leaves`. If `leaves`
    /// is nil, merges all records.
    private func list(_ partition: Int, at place: Int, leaves: Set<Int>?, after: ObjectName?) {
        let tokens = self.shape.tokens(of: partition)
        let question = ExchangeQuestion.objects(first: tokens.lowerBound, last: tokens.upperBound, after: after)
        self.ask(.compare(partition: UInt32(partition), question), at: self.ledger.report.owners[partition][place]) {
            response throws(Violation) in
            if case .compared(.objects(let page, let isComplete), _)? = response {
                try self.contents.merge(page.filter { leaves?.contains(self.shape.leaf(of: $0.name.token)) ?? true })
                if !isComplete { return self.list(partition, at: place, leaves: leaves, after: page.last?.name) }
            }
            try self.copy(partition, from: place + 1)
        }
    }

    private func add(_ additions: CutAdditions, to partition: Int) throws(Violation) {
        var additions = additions
        switch additions.next() {
        case .ask(let node, let question):
            self.mark(question)
            let asking = additions
            self.ask(question, at: node) { response throws(Violation) in
                var additions = asking
                if case .compared(let answer, _)? = response { additions.take(answer) } else { additions.take(nil) }
                try self.add(additions, to: partition)
            }
        case .merge(let records):
            try self.contents.merge(records)
            try self.add(additions, to: partition)
        case .done:
            self.ledger.finish(additions)
            self.copyNext(after: partition)
        }
    }

    private func mark(_ question: ViewQuestion) {
        switch question {
        case .hints: self.backups.world.mark(.backupOfHints)
        case .compare(_, .records): self.backups.world.mark(.backupOfPreparedTail)
        default: self.backups.world.mark(.backupOfFormerOwner)
        }
    }
}
