import GyreBase
package import GyreClient
import GyreMembership

/// A member whose part is missing in a summary.
package struct MissingNode: Hashable, Sendable {
    package let name: String
    /// Why, such as "does not answer".
    package let reason: String

    /// For people.
    package var line: String { "\(self.name) is not included: \(self.reason)" }

    var json: JSONText { .object([("node", .text(self.name)), ("reason", .text(self.reason))]) }
}

/// What the members said to one question, and who said nothing. Pure value.
package struct ClusterAnswers<Answer: Sendable>: Sendable {
    /// By node.
    package let answers: [(node: String, answer: Answer)]
    let missing: [MissingNode]

    /// Sorts the answers from the failures.
    /// - Throws: the first failure, when there is no answer at all: an empty summary would say that nothing goes on.
    package init(_ all: [MemberAnswer<Answer>]) throws(GyreError) {
        self.answers = all.compactMap { one in (try? one.result.get()).map { (one.member.name, $0) } }
        if self.answers.isEmpty { _ = try all.first?.result.get() }
        self.missing = all.compactMap { one in one.reason.map { MissingNode(name: one.member.name, reason: $0) } }
    }
}

extension MemberAnswer {
    /// Why the member gave no answer; nil if it did.
    package var reason: String? {
        guard case .failure(let error) = self.result else { return nil }
        return switch error.code {
        case .unavailable, .timeout, .noNodeReachable, .connectionLost: "it does not respond (see 'gyre status')"
        case .badRequest where self.member.format < .inquiries:
            "it runs \(self.member.softwareVersion), and this command requires 0.7.0 or later"
        default: error.message
        }
    }
}
