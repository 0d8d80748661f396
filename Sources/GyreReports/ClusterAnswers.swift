import GyreBase
package import GyreClient
import GyreMembership

/// A member whose data is missing from a summary.
package struct MissingNode: Hashable, Sendable {
    package let name: String
    /// The reason, such as "it does not respond".
    package let reason: String

    /// A human-readable line that says why the member is missing.
    package var line: String { "\(self.name) is not included: \(self.reason)" }

    var json: JSONText { .object([("node", .text(self.name)), ("reason", .text(self.reason))]) }
}

/// The members' answers to one question, and the members that did not answer.
package struct ClusterAnswers<Answer: Sendable>: Sendable {
    /// The answers, each with the name of its node.
    package let answers: [(node: String, answer: Answer)]
    let missing: [MissingNode]

    /// Separates the answers from the failures.
    ///
    /// - Throws: the first failure if there are no answers, because an empty summary would suggest an idle cluster.
    package init(_ all: [MemberAnswer<Answer>]) throws(GyreError) {
        self.answers = all.compactMap { one in (try? one.result.get()).map { (one.member.name, $0) } }
        if self.answers.isEmpty { _ = try all.first?.result.get() }
        self.missing = all.compactMap { one in one.reason.map { MissingNode(name: one.member.name, reason: $0) } }
    }
}

extension MemberAnswer {
    /// The reason why the member gave no answer, or nil if it answered.
    package var reason: String? {
        guard case .failure(let error) = self.result else { return nil }
        return switch error.code {
        case .unavailable, .timeout, .noNodeReachable, .connectionLost: "it does not respond (see 'gyre status')"
        default: error.message
        }
    }
}
