import GyreBase
import GyreMembership
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("Failures and refusals on the wire")
struct FailureCodecTests {
    private static let all: [Failure] =
        [
            .unavailable(needed: 2, got: 1), .unavailable(needed: 0, got: 0), .unknown(needed: 2, got: 1), .overloaded,
            .timeout, .badRequest("why"), .badRequest("the node answered something else"), .notMember, .denied("why"),
            .diskFull, .clocksDisagree, .readOnly(BucketHome("eu")),
            .readOnly(BucketHome("eu", isMoving: true, isRemoved: true), bucket: "größe"), .longList, .corrupt,
            .missingSegment, .notAtomic, .absentNodes, .exists, .lockBusy, .lockTimeout, .conflict, .unexpectedResponse,
        ] + Limit.allCases.map { .tooLarge($0, 100) }

    private func bytes(of frame: Frame, forPreviousRelease: Bool) throws -> ByteBuffer {
        var buffer = ByteBuffer()
        try FrameEncoder.encode(frame, forPreviousRelease: forPreviousRelease, into: &buffer)
        return buffer
    }

    private func received(_ frame: Frame, forPreviousRelease: Bool) throws -> Frame? {
        let isHandshake = if case .helloReply = frame { true } else { false }
        var decoder = FrameDecoder(handshakeDone: !isHandshake)
        decoder.append(try self.bytes(of: frame, forPreviousRelease: forPreviousRelease))
        return try decoder.next()
    }

    private func frame(_ failure: Failure) -> Frame { .response(tag: 1, .failed(failure)) }

    @Test("every failure arrives unchanged", arguments: Self.all)
    func roundTrip(failure: Failure) throws {
        #expect(try self.received(self.frame(failure), forPreviousRelease: false) == self.frame(failure))
    }

    @Test("the previous release is sent only the kinds that it knows", arguments: Self.all)
    func previousKinds(failure: Failure) throws {
        let bytes = try self.bytes(of: self.frame(failure), forPreviousRelease: true)
        // The header, the tag and the kind of the response come first.
        #expect((1...10).contains(bytes.readableBytesView[16 + 8 + 1]))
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
                .readOnly(BucketHome("eu", isMoving: true), bucket: "a; bucket b"),
                .badRequest("the bucket is read-only here: its home is moving to region eu; bucket a; bucket b")
            ),
            (
                .readOnly(BucketHome("eu", isRemoved: true)),
                .badRequest("the bucket is read-only here: its home is the removed region eu")
            ),
        ])
    func previousForms(cause: Failure, form: Failure) throws {
        let bytes = try self.bytes(of: self.frame(cause), forPreviousRelease: true)
        #expect(try bytes == self.bytes(of: self.frame(form), forPreviousRelease: true))
        #expect(try self.received(self.frame(form), forPreviousRelease: true) == self.frame(cause))
    }

    @Test("a conflict from the previous release is still retried", arguments: [Failure.lockBusy, .conflict])
    func conflicts(cause: Failure) throws {
        #expect(try self.received(self.frame(cause), forPreviousRelease: true) == self.frame(.exists))
        #expect(cause.isRetryableConflict && Failure.exists.isRetryableConflict)
    }

    @Test(
        "a refused handshake keeps its cause", arguments: ["127.0.0.1:7400", "[::1]:7400", "[fe80::1%eth0]:65535"],
        [false, true])
    func refusals(address: String, forPreviousRelease: Bool) throws {
        let address = try #require(PeerAddress(parsing: address))
        let twin = TwinRefusal(startedAt: WallTime(milliseconds: 1_700_000_000_000), address: address, process: .max)
        let refusals: [HelloReply] = [
            .refused(reason: twin.reason, cause: .twin(twin)),
            .refused(reason: SettingsRefusal(difference: "N").reason, cause: .settings),
            .refused(reason: "n1 is waiting because its store is damaged", cause: .unusableStore),
            .refused(reason: "[twin 1 g h:1] x"), .refused(reason: "[twin 1 2 h:70000] x"), .refused(reason: ""),
        ]
        for refusal in refusals {
            #expect(
                try self.received(.helloReply(refusal), forPreviousRelease: forPreviousRelease) == .helloReply(refusal))
        }
    }
}
