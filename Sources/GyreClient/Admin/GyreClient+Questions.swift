package import GyreAdmin
package import GyreBase
package import GyreMessages
package import NIOCore

/// Administrative requests.
extension GyreClient {
    /// Asks any node, with the routing and retries of `RoutedClient`. A nil `timeout` means the default.
    @discardableResult
    package func ask<Asked: Question>(_ question: Asked, timeout: Duration? = nil) async throws(GyreError)
        -> Asked.Answer
    {
        try await self.ask(question, within: self.time(timeout))
    }

    /// The owners of `name` are asked first.
    func ask<Asked: Question>(_ question: Asked, within time: CallTime, routedBy name: ObjectName? = nil)
        async throws(GyreError) -> Asked.Answer
    {
        try Asked.answer(toClient: await self.call(question.requestOfClient(), within: time, routedBy: name))
    }

    /// Asks `node` and no other node.
    @discardableResult
    package func ask<Asked: Question>(_ question: Asked, of node: NodeID, until deadline: NIODeadline)
        async throws(GyreError) -> Asked.Answer
    {
        try Asked.answer(toClient: await self.ask(node, question.requestOfClient(), until: deadline))
    }
}

extension Question {
    package func requestOfClient() throws(GyreError) -> ClientRequest {
        do { return .admin(try self.request) } catch { throw GyreError(error) }
    }

    package static func answer(toClient response: ClientResponse) throws(GyreError) -> Answer {
        do { return try Self.answer(in: response) } catch { throw GyreError(error) }
    }
}
