import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("Failures on the wire")
struct FailureCodecTests {
    private func bytes(of failure: Failure) throws -> ByteBuffer {
        var buffer = ByteBuffer()
        try FrameEncoder.encode(.response(tag: 1, .failed(failure)), into: &buffer)
        return buffer
    }

    private func received(_ failure: Failure) throws -> Frame? {
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(try self.bytes(of: failure))
        return try decoder.next()
    }

    @Test(
        "a cause has the bytes that the previous release sends for it",
        arguments: [
            (Failure.diskFull, Failure.unavailable(needed: 0, got: 0)),
            (.clocksDisagree, .unavailable(needed: 255, got: 255)),
            (.lockTimeout, .unavailable(needed: 255, got: 0)),
            (
                .longList,
                .badRequest("the list has passed 32 MiB and lies in segments; read it with LRANGE of a Redis client")
            ),
            (
                .missingSegment,
                .badRequest(
                    "a segment of this list is missing; run 'gyre repair' or restore a backup, or drop its elements with LTRIM"
                )
            ),
            (
                .notAtomic,
                .badRequest(
                    "the transaction cannot be atomic while a node is down or runs an older version (see 'gyre status'); nothing was changed"
                )
            ),
            (.unexpectedResponse, .badRequest("the node answered something else")),
            (.readOnly(BucketHome("eu")), .badRequest("the bucket is read-only here: its home is region eu")),
            (
                .readOnly(BucketHome("eu", isMoving: true)),
                .badRequest("the bucket is read-only here: its home is moving to region eu")
            ),
            (
                .readOnly(BucketHome("eu", isRemoved: true)),
                .badRequest("the bucket is read-only here: its home is the removed region eu")
            ),
        ])
    func frozenForms(cause: Failure, form: Failure) throws {
        #expect(try self.bytes(of: cause) == self.bytes(of: form))
        #expect(try self.received(form) == .response(tag: 1, .failed(cause)))
    }

    @Test("a read-only bucket is named", arguments: ["jobs", "a; bucket b", "größe"])
    func readOnlyBuckets(bucket: String) throws {
        let home = BucketHome("eu", isMoving: true)
        let failure = Failure.readOnly(home, bucket: bucket)
        let reason = "the bucket is read-only here: its home is moving to region eu; bucket \(bucket)"
        try self.frozenForms(cause: failure, form: .badRequest(reason))
    }

    @Test("a conflict arrives as a failure that is still retried", arguments: [Failure.lockBusy, .conflict])
    func conflicts(cause: Failure) throws {
        #expect(cause.isRetryableConflict)
        #expect(try self.received(cause) == .response(tag: 1, .failed(.exists)))
        #expect(Failure.exists.isRetryableConflict)
    }
}
