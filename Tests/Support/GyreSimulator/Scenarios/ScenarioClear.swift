import GyreBase
import GyreCausality
import GyreMessages

/// Clearing the bucket of a scenario.
extension ScenarioStage {
    /// Asks a node for a `Moment`, which identifies the writes made so far, and saves it. Returns nil on success, or
    /// else the text of the failure.
    mutating func fixMoment(at node: Int) throws(Violation) -> String? {
        let answer = try self.answer(.admin(.exactMoment), kind: .clear, key: 0, node: node)
        guard case .moment(let moment) = answer else { return ScenarioText.answer(answer, isWrite: false) }
        self.moment = moment
        return nil
    }

    /// Clears the bucket page by page through one node, and returns the step's output.
    mutating func clear(at node: Int) throws(Violation) -> String? {
        if self.moment == nil, let failure = try self.fixMoment(at: node) { return failure }
        guard let moment = self.moment, let bucket = self.world.workload.names.first?.bucket else { return nil }
        self.moment = nil
        var walk = ClearWalk(buckets: [bucket], moment: moment)
        while let request = walk.next() {
            let answer = try self.answer(.admin(.clear(request)), kind: .clear, key: 0, node: node)
            guard case .cleared(let page) = answer else { return ScenarioText.answer(answer, isWrite: true) }
            walk.take(page, of: request)
        }
        return "deleted \(walk.deleted)"
    }
}
