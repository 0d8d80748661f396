package import GyreBase

/// One request of a client and its outcome. The commands of an operation take effect in one step.
package struct HistoryOperation: Equatable, Sendable {
    package enum Outcome: Equatable, Sendable {
        /// The operation took effect between `began` and `ended`. There is one result for each command.
        case completed([HistoryResult])
        /// The operation was refused or aborted, and has no effect.
        case failed
        /// The operation may take effect at any time after `began`, or never.
        ///
        /// With `isFenced`, a later write *fences* the operation, which then can no longer take effect. That write must
        /// be a completed operation that began after `ended`, and wrote a key that this operation may write.
        /// `noOpFence` extends this to writes that changed nothing.
        case unknown(isFenced: Bool)
    }

    /// Determines whether a later write that changes nothing, such as a `DEL` that returns 0, fences an operation with
    /// an unknown outcome. That depends on which node received the write: one node qualifies, or any does.
    package enum NoOpFence: Hashable, Sendable {
        /// Only a write through this node fences the operation. A plain `SET` leaves no ballot promise on the owners,
        /// so only the node that received it knows that it failed.
        case node(Int)
        case anyNode
    }

    /// The place of an operation among those that a client sent together.
    package struct PipelinePlace: Hashable, Sendable {
        /// Identifies the pipeline within the history.
        package let pipeline: String
        package let index: Int

        package init(pipeline: String, index: Int) {
            self.pipeline = pipeline
            self.index = index
        }
    }

    /// Identifies the client and its node in a counterexample. It does not affect the verdict.
    package var client: String
    package var commands: [HistoryCommand]
    /// The start time. It must be no later than the moment at which the client sent the request.
    package var began: Instant
    /// The end time. It must be no earlier than the moment at which the client received the reply or gave up. An
    /// operation precedes another only if it ended strictly before the other began.
    package var ended: Instant
    package var outcome: Outcome
    /// Identifies the process that received the request, for `NoOpFence.node`.
    package var node: Int?
    /// Which writes that change nothing fence this operation. Used only if the outcome is `unknown(isFenced: true)`.
    package var noOpFence = NoOpFence.anyNode
    /// The completed operations of a pipeline must take effect in the order of their indices.
    package var place: PipelinePlace?

    package init(client: String, commands: [HistoryCommand], began: Instant, ended: Instant, outcome: Outcome) {
        precondition(began <= ended, "an operation cannot end before it begins")
        self.client = client
        self.commands = commands
        self.began = began
        self.ended = ended
        self.outcome = outcome
    }

    /// The results, if the operation completed.
    package var results: [HistoryResult]? {
        guard case .completed(let results) = self.outcome else { return nil }
        return results
    }

    /// The operation as if its reply had been lost.
    var withUnknownOutcome: HistoryOperation {
        var operation = self
        operation.outcome = .unknown(isFenced: false)
        return operation
    }

    /// The keys that a completed operation wrote, or that an operation with an unknown outcome may write.
    var writtenKeys: [String] {
        switch self.outcome {
        case .completed(let results): zip(self.commands, results).filter { $0.action.wrote($1) }.map { $0.0.key }
        case .failed: []
        case .unknown: self.commands.filter(\.action.mayWrite).map(\.key)
        }
    }

    /// Whether the operation constrains the order of the others or can change what they see.
    var isRelevant: Bool { self.results == nil ? !self.writtenKeys.isEmpty : !self.commands.isEmpty }

    /// Whether `write` is a completed operation after which this operation can no longer take effect.
    func isFenced(by write: HistoryOperation) -> Bool {
        guard self.outcome == .unknown(isFenced: true), write.results != nil, self.ended < write.began else {
            return false
        }
        return write.fencedKeys(under: self.noOpFence).contains(where: self.writtenKeys.contains)
    }

    /// The keys that this completed operation fences. An earlier operation with an unknown outcome, whose `noOpFence`
    /// is `rule`, can no longer write them.
    func fencedKeys(under rule: NoOpFence) -> [String] {
        let includesNoOps = rule == .anyNode || rule == self.node.map(NoOpFence.node)
        return zip(self.commands, self.results ?? []).compactMap { command, result in
            let fences = command.action.isAcknowledgedWrite(result) && (includesNoOps || command.action.wrote(result))
            return fences ? command.key : nil
        }
    }
}

extension HistoryOperation: CustomStringConvertible {
    package var description: String {
        let outcome =
            switch self.outcome {
            case .completed(let results): results.map(\.description).joined(separator: "; ")
            case .failed: "failed"
            case .unknown(let isFenced): isFenced ? "unknown (fenced)" : "unknown"
            }
        let time = "\(Self.milliseconds(self.began))–\(Self.milliseconds(self.ended)) ms"
        let client = self.client + (self.place.map { ", command \($0.index + 1) of pipeline \($0.pipeline)" } ?? "")
        return "[\(time)] \(client): \(self.commands.map(\.description).joined(separator: "; ")) -> \(outcome)"
    }

    private static func milliseconds(_ instant: Instant) -> String {
        let microseconds = instant.nanoseconds / 1_000
        let fraction = String(1_000 + microseconds.magnitude % 1_000).dropFirst()
        return "\(microseconds / 1_000).\(fraction)"
    }
}
