import Glibc
import GyreBase
import GyreRing
import GyreWire
import NIOCore
import NIOPosix

/// Describes the errors of lower layers without the names of Swift types and cases.
enum ErrorText {
    /// A phrase that can follow a colon in an error message.
    static func text(of error: any Error) -> String {
        switch error {
        case let error as WireError: return Self.text(ofWire: error)
        case let error as RingError: return Self.text(ofRing: error)
        case let error as NIOConnectionError:
            if let first = error.connectionErrors.first { return Self.text(of: first.error) }
            return "the host name \(error.host) cannot be resolved"
        case let error as IOError: return String(cString: strerror(error.errnoCode))
        case ChannelError.connectTimeout: return "the connection timed out"
        case SocketAddressError.unixDomainSocketPathTooLong: return "the path of the socket is too long"
        case is SocketAddressError: return "the address is invalid"
        default:
            return type(of: error) is any CustomStringConvertible.Type ? "\(error)" : "an unexpected error occurred"
        }
    }

    /// What is listening at an address, judging by the first bytes that it sent; nil if they can start a Gyre handshake.
    static func wrongServer(at place: String, sending bytes: ByteBuffer) -> String? {
        let start = bytes.readableBytesView
        // A frame starts with its length, and a handshake frame is so short that the first byte is zero.
        guard let first = start.first, first != 0 else { return nil }
        let advice = "use the node's Gyre port (--listen, 7400 by default)"
        if first == UInt8(ascii: "-") { return "\(place) is a Redis port, not a Gyre port; \(advice)" }
        if start.starts(with: "HTTP/".utf8) { return "\(place) is an HTTP port, not a Gyre port; \(advice)" }
        return "the server at \(place) does not speak the Gyre protocol; \(advice)"
    }

    private static func text(ofWire error: WireError) -> String {
        switch error {
        case .frameTooLong(let bytes, let bytesMax): "a message of \(bytes) bytes exceeds the limit of \(bytesMax)"
        case .unsupportedFrameVersion, .reservedBitsSet: "the message header is invalid"
        case .unknownKind(let number): "message type \(number) is unknown"
        case .unexpectedKind: "a message arrived out of order"
        case .checksumMismatch: "the message checksum does not match"
        case .malformed: "the message is malformed"
        case .unencodable(_, let error): Self.text(ofField: error)
        }
    }

    private static func text(ofField error: DecodeError) -> String {
        switch error {
        case .tooLong(let bytes, let bytesMax): "a field of \(bytes) bytes exceeds the limit of \(bytesMax)"
        case .tooMany(let count, let countMax): "a list of \(count) items exceeds the limit of \(countMax)"
        case .invalid(let field): "the field '\(field)' is invalid"
        case .truncated, .malformedInteger, .trailing, .checksumMismatch: "a field is invalid"
        }
    }

    private static func text(ofRing error: RingError) -> String {
        switch error {
        case .invalidPartitionCount(let count, let allowed):
            "the partition count \(count) is not a power of two from \(allowed.lowerBound) to \(allowed.upperBound)"
        case .invalidReplicas(let count, let allowed):
            "N is \(count), but must be from \(allowed.lowerBound) to \(allowed.upperBound)"
        case .invalidWeight(let weight, let node, let weightMax):
            "node \(node) has weight \(weight), but weights must be from 1 to \(weightMax)"
        case .duplicateMember(let node): "node \(node) appears twice"
        case .tooManyMembers(let count, let countMax): "\(count) nodes exceed the limit of \(countMax)"
        }
    }
}
