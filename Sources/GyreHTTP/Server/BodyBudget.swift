import GyreMessages
import GyreServer
import HTTPTypes
import HummingbirdCore
import NIOCore

/// Limits the total size of the request bodies that are being received or stored. They also count in the node's memory
/// budget. Sendable: the counters are atomic.
final class BodyBudget: Sendable {
    private let bodies: MemoryBudget
    private let all: MemoryBudget

    init(most: Int, of all: MemoryBudget) {
        self.bodies = MemoryBudget(most: most)
        self.all = all
    }

    /// Reserves `bytes`. Returns false and reserves nothing if either budget is exhausted.
    func take(_ bytes: Int) -> Bool {
        guard self.bodies.take(bytes) else { return false }
        if self.all.take(bytes) { return true }
        self.bodies.give(bytes)
        return false
    }

    /// Releases a reservation.
    func give(_ bytes: Int) {
        self.bodies.give(bytes)
        self.all.give(bytes)
    }
}

/// A request body and its reservation in the budget, which is released on deinitialization. Sendable: only the task
/// that reads the body changes it.
struct ReceivedBody: ~Copyable {
    private(set) var bytes = ByteBuffer()
    private let budget: BodyBudget
    private var taken = 0

    private init(_ budget: BodyBudget) { self.budget = budget }

    deinit { self.budget.give(self.taken) }

    /// The maximum number of bytes of a refused body that are read and discarded. Some clients read the response only
    /// after sending the whole body, and do not see the error if the body is longer than this.
    private static let refusedBytesMax = 64 << 20

    /// Reads the whole request body. Call this for every request, because unread bytes would block the connection.
    /// - Throws: 413 if the body exceeds `bytesMax`, 503 if the budget is exhausted, or the connection's error.
    static func receive(
        _ request: Request, bytesMax: Int, _ budget: BodyBudget
    ) async throws -> ReceivedBody {
        var body = ReceivedBody(budget)
        var refusal: Refusal?
        var refusedBytes = 0
        for try await part in request.body {
            if refusal == nil, part.readableBytes > bytesMax - body.bytes.readableBytes {
                refusal = Refusal(.tooLarge(.messageBytes, bytesMax))
            } else if refusal == nil, !budget.take(part.readableBytes) {
                refusal = Refusal(.overloaded)
            }
            guard refusal == nil else {
                body.release()
                refusedBytes += part.readableBytes
                if refusedBytes > Self.refusedBytesMax { break }
                continue
            }
            body.taken += part.readableBytes
            body.bytes.writeImmutableBuffer(part)
        }
        if let refusal { throw refusal }
        return body
    }

    /// Reads and discards the body of a refused request, so that the client can go on to read the response.
    static func discard(_ request: Request) async throws {
        var bytes = 0
        for try await part in request.body {
            bytes += part.readableBytes
            if bytes > Self.refusedBytesMax { return }
        }
    }

    /// Drops the body and releases its reservation.
    private mutating func release() {
        self.budget.give(self.taken)
        self.taken = 0
        self.bytes = ByteBuffer()
    }
}
