import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRedis
package import GyreWire
package import NIOCore

// What must hold for any bytes from outside: no decoder traps, and what decodes encodes to the same bytes again.

/// Decoders that do not read a whole payload. In the corpus; never renumber.
private enum Part: UInt8 {
    case siblings = 0x80
    case versionVector = 0x81
    case objectName = 0x82
    case metadata = 0x83
    case members = 0x84
    case buckets = 0x85
    case resp = 0x86
    case users = 0x87
}

/// Ends the process, so that the fuzzer keeps the bytes that led here.
private func require(_ holds: Bool, _ claim: StaticString) {
    precondition(holds, "broken: \(claim)")
}

/// Gives one input to its decoder. The first byte chooses it: the number of a frame kind for that kind's payload, 0x00 for a stream
/// of frames, and the numbers of `Part` for what is nested in payloads and kept on disk.
package func check(_ bytes: ByteBuffer) {
    var rest = bytes
    guard let selector = rest.readInteger(as: UInt8.self) else { return }
    if selector == 0 { return checkStream(rest) }
    if let kind = FrameKind(rawValue: selector) { return checkPayload(rest, kind: kind) }
    guard let part = Part(rawValue: selector) else { return }
    if part == .resp { return checkResp(rest) }
    checkPart(part, rest)
}

/// The frames and the error of a stream fed in pieces.
private func frames(in stream: ByteBuffer, pieceBytes: Int) -> ([Frame], WireError?) {
    var decoder = FrameDecoder()
    var frames: [Frame] = []
    var rest = stream
    while rest.readableBytes > 0, let piece = rest.readSlice(length: min(pieceBytes, rest.readableBytes)) {
        decoder.append(piece)
        do {
            while let frame = try decoder.next() {
                frames.append(frame)
                if decoder.isInHandshake { decoder.completeHandshake() }
            }
        } catch {
            return (frames, error)
        }
    }
    return (frames, nil)
}

private func checkStream(_ stream: ByteBuffer) {
    let (whole, error) = frames(in: stream, pieceBytes: .max)
    let (dripped, drippedError) = frames(in: stream, pieceBytes: 1)
    require(whole == dripped && error == drippedError, "the cut of a stream does not matter")
    var rest = stream
    for frame in whole {
        let payloadBytes = Int(rest.getInteger(at: rest.readerIndex, as: UInt32.self) ?? 0)
        checkEncoding(of: frame, received: rest.readSlice(length: 16 + payloadBytes) ?? ByteBuffer())
    }
}

private func checkPayload(_ payload: ByteBuffer, kind: FrameKind) {
    let word = UInt64(payload.readableBytes) << 32 | 1 << 24 | UInt64(kind.rawValue) << 16
    var bytes = ByteBuffer(integer: word)
    bytes.writeInteger(StableHash.xxh3(payload, seed: word))
    bytes.writeImmutableBuffer(payload)
    var decoder = FrameDecoder(handshakeDone: !kind.isHandshake)
    decoder.append(bytes)
    guard let frame = try? decoder.next() else { return }
    checkEncoding(of: frame, received: bytes)
}

/// A message has one encoding in each release.
private func checkEncoding(of frame: Frame, received: ByteBuffer) {
    var encodings: [ByteBuffer] = []
    for isPrevious in [false, true] {
        var again = ByteBuffer()
        do { try FrameEncoder.encode(frame, forPreviousRelease: isPrevious, into: &again) } catch { continue }
        encodings.append(again)
    }
    // The translation loses the order of counters, the spelling of numbers in a refusal, and the release of each part
    // of a batch.
    let isExact =
        switch frame {
        case .helloReply(.refused(_, .twin)), .batch: false
        default: !frame.hasCounterList
        }
    require(!isExact || encodings.contains(received), "a message encodes to the same bytes")
}

extension Frame {
    /// Whether the frame has a status in the form of the previous release.
    package var hasCounterList: Bool {
        switch self {
        case .response(_, .status), .peer(.forwarded(_, .status)): true
        default: false
        }
    }
}

/// The commands of a Redis client fed in pieces, and whether they end in an error.
private func commands(in stream: ByteBuffer, pieceBytes: Int) -> ([[ByteBuffer]], ParseError?) {
    var parser = CommandParser()
    var commands: [[ByteBuffer]] = []
    var rest = stream
    while rest.readableBytes > 0, let piece = rest.readSlice(length: min(pieceBytes, rest.readableBytes)) {
        parser.append(piece)
        do {
            while try parser.next() {
                require(parser.count > 0 && parser.commandBytes > 0, "a command has a name")
                _ = parser.name
                commands.append((0..<parser.count).map { parser.argument($0) })
                parser.consume()
            }
        } catch { return (commands, error) }
    }
    return (commands, nil)
}

private func checkResp(_ stream: ByteBuffer) {
    let (whole, error) = commands(in: stream, pieceBytes: .max)
    let (dripped, drippedError) = commands(in: stream, pieceBytes: 1)
    require(whole == dripped && error == drippedError, "the cut of a stream does not matter")
    var again = ByteBuffer()
    for command in whole {
        ReplyEncoder.array(count: command.count, into: &again)
        for argument in command { ReplyEncoder.bulk(argument, into: &again) }
    }
    let (back, backError) = commands(in: again, pieceBytes: .max)
    require(back == whole && backError == nil, "commands that are written again are read again")
}

private func checkPart(_ part: Part, _ bytes: ByteBuffer) {
    var rest = ByteReader(bytes)
    var again = ByteWriter()
    do throws(DecodeError) {
        switch part {
        case .siblings:
            _ = try? Siblings.peek(bytes)
            let siblings = try Siblings(decoding: &rest)
            siblings.encode(into: &again)
            var merged = siblings
            require(!merged.merge(siblings).changed, "a merge with itself changes nothing")
        case .versionVector: try VersionVector(decoding: &rest).encode(into: &again)
        case .objectName: try ObjectName(decoding: &rest).encode(into: &again)
        case .metadata: try VersionMetadata(decoding: &rest).encode(into: &again)
        case .members: try MemberRecord.encode(MemberRecord.list(decoding: &rest), into: &again)
        case .buckets: try BucketRecord.encode(BucketRecord.list(decoding: &rest), into: &again)
        case .users: try AccessRecord.encode(AccessRecord.list(decoding: &rest), into: &again)
        case .resp: return
        }
    } catch {
        return
    }
    let consumed = bytes.readableBytes - rest.readableBytes
    require(
        again.finish() == bytes.getSlice(at: bytes.readerIndex, length: consumed), "a part encodes to the same bytes")
}
