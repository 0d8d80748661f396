package import GyreMessages
import NIOCore

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// An administrative request, with the type of its answer.
///
/// Both are sent as JSON, so that nodes and commands of different versions understand each other. A field that the
/// previous release does not send must be optional.
package protocol Question: Codable, Sendable {
    /// What one node answers.
    associatedtype Answer: Codable, Sendable
    /// Identifies the type on the wire. Never renumber, and never reuse the retired topics 16 and 23 to 27.
    static var topic: UInt8 { get }
    var use: RequestUse { get }
    /// Extracts the answer from a response of `Node`. Only a `NodeQuestion` implements this.
    static func answer(fromNode response: ClientResponse) -> Answer?
}

/// A question that `Node` answers, which receives it as a typed request.
package protocol NodeQuestion: Question {
    var nodeRequest: AdminRequest { get }
}

/// The answer to a question that returns nothing.
package struct Acknowledgment: Codable, Sendable {
    package init() {}
}

extension Question {
    package static func answer(fromNode response: ClientResponse) -> Answer? { nil }

    /// Reads the body of an inquiry.
    package init(_ inquiry: Inquiry) throws(Failure) { self = try decoded(inquiry.body) }

    /// This question, wrapped in a request.
    package var request: AdminRequest {
        get throws(Failure) {
            var inquiry = Inquiry(topic: Self.topic, body: try encoded(self, bytesMax: Inquiry.bodyBytesMax))
            switch self.use.kind {
            case .change, .write: inquiry.effect = .repeatableChange
            case .singleChange: inquiry.effect = .singleChange
            case .view, .read, .secrets: inquiry.effect = .none
            }
            return .inquire(inquiry)
        }
    }

    /// The response that carries `answer`.
    package static func response(_ answer: Result<Answer, Failure>) -> ClientResponse {
        do throws(Failure) { return .inquired(try encoded(answer.get(), bytesMax: Inquiry.answerBytesMax)) } catch {
            return .failed(error)
        }
    }

    /// Returns the answer in a response of a server process or of `Node`, or throws its failure.
    package static func answer(in response: ClientResponse) throws(Failure) -> Answer {
        switch response {
        case .inquired(let body): return try decoded(body)
        case .failed(let failure): throw failure
        default:
            guard let answer = Self.answer(fromNode: response) else { throw .unexpectedResponse }
            return answer
        }
    }
}

private func encoded(_ value: some Encodable, bytesMax: Int) throws(Failure) -> ByteBuffer {
    guard let data = try? JSONEncoder().encode(value) else {
        throw .badRequest("the message cannot be encoded because it contains a number that is not finite")
    }
    guard data.count <= bytesMax else { throw .tooLarge(.messageBytes, bytesMax) }
    return ByteBuffer(bytes: data)
}

private func decoded<Value: Decodable>(_ body: ByteBuffer) throws(Failure) -> Value {
    guard let value = try? JSONDecoder().decode(Value.self, from: Data(body.readableBytesView)) else {
        throw .badRequest(
            "the message cannot be decoded; check that the nodes and the gyre command run the same version")
    }
    return value
}
