import GyreBase
package import GyreClient

/// The results of a finished repair, or the results so far of a running one.
package struct RepairReceipt: Sendable {
    private let progress: RepairProgress
    private let details: RepairDetails
    private let planned: UInt64
    private let elapsed: Duration
    private let wasStopped: Bool

    /// Creates a receipt from the latest progress report.
    /// - Parameters:
    ///   - planned: the highest number of planned comparisons seen so far.
    ///   - elapsed: how long the caller watched the repair. It is used if `details` has no duration.
    ///   - wasStopped: whether this command cancelled the repair.
    package init(
        _ progress: RepairProgress, _ details: RepairDetails, planned: UInt64 = 0, elapsed: Duration = .zero,
        wasStopped: Bool = false
    ) {
        self.progress = progress
        self.planned = max(planned, progress.planned)
        self.details = details
        self.elapsed = details.duration ?? elapsed
        // If a finished repair has planned comparisons that neither completed nor failed, they were cancelled.
        let wasGivenUp =
            progress.isOver && progress.silent.isEmpty && progress.compared &+ progress.failed < progress.planned
        self.wasStopped = wasStopped || wasGivenUp
    }

    /// Whether the repair has finished all its planned comparisons.
    package var isComplete: Bool { self.progress.isComplete && !self.wasStopped && self.details.damagedNodes.isEmpty }

    /// The combined root hash after the repair. It is known only when all nodes have finished.
    private var rootsAfter: String? { self.progress.isOver ? hexadecimal(self.progress.rootsAfter) : nil }

    /// The failures, one sentence each.
    private var errors: [String] {
        var errors = self.progress.silent.map { "\($0) cannot be reached" }
        if self.progress.failed > 0 { errors.append("\(countText(self.progress.failed, "comparison")) failed") }
        return errors + self.details.damagedNodes.map { "\($0) has lost data that it cannot recover" }
    }

    /// Explains counts that could otherwise be misread.
    package var notes: [String] {
        let counts = self.progress
        var notes: [String] = []
        if let bucket = self.details.emptyBucket { notes.append("bucket '\(bucket)' has no keys; check its name") }
        if self.details.isDry == true {
            notes.append("this is a dry run, which counts differences without repairing them")
        } else if self.isComplete, counts.keysRepaired < counts.keysDiffering {
            notes.append(
                (self.details.isDry == nil ? "unless this was a dry run, " : "")
                    + "\(countText(counts.keysDiffering - counts.keysRepaired, "difference")) needed no repair, because a write, "
                    + "a hint or another background task updated the replica first")
        }
        if counts.failed > 0, counts.silent.isEmpty {
            notes.append(
                "a node did not respond, or could not read or store a key because of a full disk, "
                    + "a corrupt record or an open transaction")
        }
        return notes
    }

    /// The state of the repair, as one word.
    private var state: String {
        if self.wasStopped { return "cancelled" }
        if !self.progress.isOver { return "running" }
        return self.isComplete ? "done" : "incomplete"
    }

    private var seconds: Double { self.elapsed.roundedSeconds }

    /// The receipt as human-readable lines.
    package var lines: [String] {
        let counts = self.progress
        var last = self.state
        if last == "incomplete" {
            last +=
                counts.silent.isEmpty
                ? ": check 'gyre status' and the logs, then run the repair again"
                : ": run the repair again when all nodes are reachable"
        }
        let remarks: [String] = self.errors.map { "error       \($0)" } + self.notes.map { "note        \($0)" }
        // Each node plans its own comparisons, so the total omits the comparisons of nodes that never reported.
        let omitted =
            counts.silent.isEmpty
            ? "" : " (the total excludes the comparisons that unreachable nodes would have started)"
        return [
            "repair      \(counts.id)",
            "compared    \(counts.compared) of \(self.planned) replica pairs, \(counts.inSync) already in sync"
                + omitted,
            "keys        \(counts.keysDiffering) differed, \(counts.keysRepaired) repaired",
            "sent        \(byteText(counts.bytesSent))" + (self.elapsed > .zero ? " in \(self.seconds) s" : ""),
            "root hash   \(hexadecimal(counts.rootsBefore)) before, \(self.rootsAfter ?? "-") after",
        ] + remarks + [last]
    }

    package var json: JSONText {
        let counts = self.progress
        return .object([
            ("id", .text(counts.id.text)), ("state", .text(self.state)),
            ("partitions_planned", .unsigned(self.planned)), ("partitions_compared", .unsigned(counts.compared)),
            ("partitions_in_sync", .unsigned(counts.inSync)), ("partitions_failed", .unsigned(counts.failed)),
            ("keys_differing", .unsigned(counts.keysDiffering)), ("keys_repaired", .unsigned(counts.keysRepaired)),
            ("bytes_sent", .unsigned(counts.bytesSent)), ("roots_before", .text(hexadecimal(counts.rootsBefore))),
            ("roots_after", self.rootsAfter.map(JSONText.text) ?? .null), ("seconds", .number(self.seconds)),
            ("errors", .list(self.errors.map(JSONText.text))), ("notes", .list(self.notes.map(JSONText.text))),
        ])
    }
}
