import GyreBase
import GyreHistory
import GyreRedis

/// The requests and replies of the strict workload's clients (INV 35).
///
/// The history is relaxed only where the guarantee ends:
///
/// - A write without a reply may take effect at any later time. After `-UNKNOWN`, a locked write must not take effect
///   after a later acknowledged write. For a plain `SET`, this is required only in runs without clock faults and
///   restarts, because both put the ballots of a node ahead of the true time.
/// - An operation on `expiring` counts as unanswered if it is in progress within 100 ms of an expiry. Runs with clock
///   faults do not use that key, and all clocks are corrected before the final reads.
/// - The `weak` keys are not linearizable. A final value must not come from a write that ended before another
///   acknowledged write began (INV 36). This also covers the writes from before a switch or an upgrade. A `SET` of such
///   a key can end with `-UNKNOWN` even without faults.
/// - A record is corrupted only while all owners store the same record.
struct StrictHistory {
    /// An upper bound on the difference between two clocks in a run without clock faults.
    static let clockErrorMax = TimeSpan.milliseconds(100)

    /// Whether all ballots follow the true time. If so, a plain `SET` that ended with `-UNKNOWN` must not take effect
    /// after a later acknowledged write.
    let clocksAgree: Bool
    /// All operations. The outcome of each is unknown until its reply arrives, because its node may stop before it
    /// replies.
    private(set) var operations: [HistoryOperation] = []
    private var initialValues: [String: HistoryValue] = [:]
    /// The index of the first operation that ran while the strict guarantee was in force.
    private var firstChecked = 0

    init(clocksAgree: Bool) {
        self.clocksAgree = clocksAgree
    }

    static func leavesOutcomeUnknown(_ error: Reply) -> Bool {
        error.code == "UNKNOWN" || error.code == "TIMEOUT" || error.code == "CORRUPT"
    }

    /// The operations that the strict guarantee covers.
    var checked: ArraySlice<HistoryOperation> { self.operations[self.firstChecked...] }

    /// Adds an operation that has just been sent, and returns its index.
    mutating func begin(_ commands: [HistoryCommand], by client: String, through process: Int, at now: Instant) -> Int {
        var operation = HistoryOperation(
            client: client, commands: commands, began: now, ended: now, outcome: .unknown(isFenced: false))
        operation.node = process
        self.operations.append(operation)
        return self.operations.count - 1
    }

    /// Records that these operations were sent as one pipeline.
    mutating func notePipeline(of indices: [Int]) {
        for (place, index) in indices.enumerated() {
            self.operations[index].place = HistoryOperation.PipelinePlace(pipeline: "\(indices[0])", index: place)
        }
    }

    /// Records the replies to the commands of an operation, one for each.
    mutating func complete(_ index: Int, with replies: [Reply], at now: Instant) throws(Violation) {
        let operation = self.operations[index]
        guard replies.count == operation.commands.count else {
            throw Violation("INV 35", "\(operation) received \(replies.count) replies: \(replies)")
        }
        var commands: [HistoryCommand] = []
        var results: [HistoryResult] = []
        // A command on a long list can be refused while the rest of its transaction runs.
        for (command, reply) in zip(operation.commands, replies) where !reply.isRefusal {
            guard let result = HistoryResult(reply) else {
                throw Violation("INV 35", "\(operation) received the unexpected reply \(reply)")
            }
            commands.append(command)
            results.append(result)
        }
        self.operations[index].commands = commands
        self.end(index, .completed(results), at: now)
    }

    /// Records the error with which a whole operation has ended.
    mutating func fail(_ index: Int, with error: Reply, isLocked: Bool, at now: Instant) throws(Violation) {
        if error.isRefusal { return self.end(index, .failed, at: now) }
        guard Self.leavesOutcomeUnknown(error) else {
            throw Violation("INV 35", "\(self.operations[index]) received the unexpected reply \(error)")
        }
        let isFenced = error.code == "UNKNOWN" && (isLocked || self.clocksAgree)
        if isFenced, !isLocked, let node = self.operations[index].node {
            self.operations[index].noOpFence = .node(node)
        }
        self.end(index, .unknown(isFenced: isFenced), at: isLocked ? now : now.advanced(by: Self.clockErrorMax))
    }

    mutating func end(_ index: Int, _ outcome: HistoryOperation.Outcome, at now: Instant) {
        self.operations[index].outcome = outcome
        self.operations[index].ended = now
    }

    /// Excludes all operations so far from the linearizability check. The last `count` of them must be successful
    /// reads, one per key, which supply the initial values.
    mutating func restart(afterReads count: Int) {
        for read in self.operations.suffix(count) {
            self.initialValues[read.commands[0].key] = read.results?.first?.value
        }
        self.firstChecked = self.operations.count
    }

    /// Throws unless one order of the operations explains all replies and respects real time.
    func check(_ keys: [StrictKey], until last: Instant) throws(Violation) {
        var history: [HistoryOperation] = []
        for key in keys where key.kind != .mixedQuorums {
            let operations = self.checked.filter { $0.commands.first?.key == key.text }
            history +=
                key.kind == .expiring
                ? ExpiryPeriod.addingExpiries(to: operations, of: key.text, until: last) : operations
        }
        guard let finding = HistoryChecker(initialValues: self.initialValues).check(history).first else { return }
        throw Violation("INV 35", finding.description)
    }

    /// INV 36: the last read of `key` must not return a value that a later acknowledged write should have replaced.
    /// Writes from before the database became strict count too.
    func checkLastWrite(of key: StrictKey) throws(Violation) {
        let operations = self.operations.filter { $0.commands.first?.key == key.text }
        guard let read = operations.last, let result = read.results?.first else {
            throw Violation("INV 36", "the last read of \(key.text) has failed")
        }
        var supersededFrom = Instant.start
        if case .string(let value) = result {
            guard let source = operations.first(where: { $0.commands[0].action == .set(value) }),
                source.outcome != .failed
            else { throw Violation("INV 36", "\(read) returned a value that was refused or never written") }
            guard source.results != nil else { return }
            supersededFrom = source.ended.advanced(by: Self.clockErrorMax)
        }
        guard let lost = operations.last(where: { $0.results == [.ok] && $0.began > supersededFrom }) else { return }
        throw Violation("INV 36", "the acknowledged write \(lost) is lost: \(read)")
    }
}
