import GyreBase
package import GyreClient
package import GyreInquiries
package import GyreMembership
import GyreMessages
import NIOCore

/// What one member said to a question, or why it said nothing.
package struct MemberAnswer<Answer: Sendable>: Sendable {
    /// Who was asked.
    package let member: MemberRecord
    /// What came of it.
    package let result: Result<Answer, GyreError>

    /// Joins the two.
    package init(member: MemberRecord, result: Result<Answer, GyreError>) {
        self.member = member
        self.result = result
    }
}

/// Questions to the processes of a cluster.
extension GyreClient {
    /// Asks every member that is not removed, all at once; by name.
    /// - Throws: when no node answers, or the user may not ask.
    package func inquire<Asked: Question>(
        _ question: Asked, timeout: Duration
    ) async throws(GyreError) -> [MemberAnswer<Asked.Answer>] {
        let report = try await self.freshReport(until: .now() + self.amount(timeout))
        let members = report.members.map(\.record).filter { $0.state != .removed }
        let answers = await withTaskGroup(of: MemberAnswer<Asked.Answer>.self) { group in
            for member in members { group.addTask { await self.inquire(question, of: member, timeout: timeout) } }
            return await group.reduce(into: []) { $0.append($1) }
        }
        for answer in answers { if case .failure(let error) = answer.result, error.isDenied { throw error } }
        return answers.sorted { ($0.member.name, $0.member.node) < ($1.member.name, $1.member.node) }
    }

    /// Asks one member.
    package func inquire<Asked: Question>(
        _ question: Asked, of member: MemberRecord, timeout: Duration
    ) async -> MemberAnswer<Asked.Answer> {
        do {
            let deadline = NIODeadline.now() + self.amount(timeout)
            let response = try await self.ask(member.node, .admin(question.request), until: deadline)
            return MemberAnswer(member: member, result: .success(try Asked.answer(in: response)))
        } catch {
            let failure = error as? Failure ?? .unexpectedResponse
            return MemberAnswer(member: member, result: .failure(error as? GyreError ?? GyreError(failure)))
        }
    }
}
