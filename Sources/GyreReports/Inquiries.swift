package import GyreAdmin
import GyreBase
package import GyreClient
package import GyreMembership
import GyreMessages
import NIOCore

/// One member's answer to a question, or the error that prevented it.
package struct MemberAnswer<Answer: Sendable>: Sendable {
    package let member: MemberRecord
    package let result: Result<Answer, GyreError>

    package init(member: MemberRecord, result: Result<Answer, GyreError>) {
        self.member = member
        self.result = result
    }
}

/// Administrative queries to the node processes of a cluster.
extension GyreClient {
    /// Queries all members concurrently, except removed ones, and returns their answers sorted by name.
    ///
    /// - Throws: if no node responds, or if the user lacks the permission.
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
            let answer = try await self.ask(question, of: member.node, until: deadline)
            return MemberAnswer(member: member, result: .success(answer))
        } catch {
            return MemberAnswer(member: member, result: .failure(error))
        }
    }
}
