package import GyreMessages
import NIOCore

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// The body of an `Inquiry`, with the type of its answer.
///
/// Both are sent as JSON, so that nodes and commands of different versions understand each other. Any new field must be
/// optional.
package protocol Question: Codable, Sendable {
    /// What one node answers.
    associatedtype Answer: Codable, Sendable
    /// The topic under which the question is sent.
    static var topic: Inquiry.Topic { get }
}

extension Question {
    /// Reads the body of an inquiry.
    package init(_ inquiry: Inquiry) throws(Failure) { self = try decoded(inquiry.body) }

    /// This question, wrapped in a request.
    package var request: AdminRequest {
        get throws(Failure) {
            .inquire(Inquiry(topic: Self.topic, body: try encoded(self, bytesMax: Inquiry.bodyBytesMax)))
        }
    }

    /// The response that carries `answer`.
    package static func response(_ answer: Result<Answer, Failure>) -> ClientResponse {
        do throws(Failure) { return .inquired(try encoded(answer.get(), bytesMax: Inquiry.answerBytesMax)) } catch {
            return .failed(error)
        }
    }

    /// Decodes the answer in `response`, or throws its failure.
    package static func answer(in response: ClientResponse) throws(Failure) -> Answer {
        switch response {
        case .inquired(let body): return try decoded(body)
        case .failed(let failure): throw failure
        default: throw .badRequest("the node sent an unexpected response")
        }
    }
}

private func encoded(_ value: some Encodable, bytesMax: Int) throws(Failure) -> ByteBuffer {
    guard let data = try? JSONEncoder().encode(value) else {
        throw .badRequest("the message cannot be encoded because it contains a number that is not finite")
    }
    guard data.count <= bytesMax else { throw .tooLarge(limit: UInt64(bytesMax)) }
    return ByteBuffer(bytes: data)
}

private func decoded<Value: Decodable>(_ body: ByteBuffer) throws(Failure) -> Value {
    guard let value = try? JSONDecoder().decode(Value.self, from: Data(body.readableBytesView)) else {
        throw .badRequest(
            "the message cannot be decoded; check that the nodes and the gyre command run the same version")
    }
    return value
}
