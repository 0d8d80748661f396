import GyreRing
import GyreWire
import NIOCore
import NIOPosix

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Describes the errors of lower layers without the names of Swift types and cases.
enum ErrorText {
    /// Describes `error` in a phrase that can follow a colon in an error message.
    static func text(of error: any Error) -> String {
        switch error {
        case let error as WireError: return error.description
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

    /// Returns an error message if `bytes`, the first that a server sent, are not the start of a Gyre handshake.
    static func wrongServer(at place: String, sending bytes: ByteBuffer) -> String? {
        var greeting = ForeignGreeting()
        greeting.append(bytes)
        let advice = "the Gyre port is usually 7400"
        switch greeting.server {
        case nil: return nil
        case .redis: return "\(place) is a Redis port, not a Gyre port; \(advice)"
        case .http: return "\(place) is an HTTP port, not a Gyre port; \(advice)"
        case .unknown: return "the server at \(place) does not speak the Gyre protocol; \(advice)"
        }
    }

    /// Describes a server that accepted the connection and sent nothing. Redis does that, because it waits for the end
    /// of a line.
    static func silentServer(at place: String) -> String {
        "\(place) did not answer the handshake; the node may be hung, or this may be a Redis port "
            + "rather than the Gyre port, which is usually 7400"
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
