import Glibc
import NIOCore

/// Why a node does not start, or stops by itself. The text is one line that states the problem and a remedy.
package enum ServerError: Error, Equatable, Sendable, CustomStringConvertible {
    /// A setting is invalid, and the operator must change it.
    case invalidOption(String)
    /// The address cannot be listened on.
    case cannotListen(String)
    /// The data directory cannot be opened, is in use, or has failed.
    case storage(String)
    /// The node may not use the identity in its data directory. It was removed, is already running, has a stale disk,
    /// or was started with a different N or Q.
    case refused(String)

    package var description: String {
        switch self {
        case .invalidOption(let text), .cannotListen(let text), .storage(let text), .refused(let text): text
        }
    }
}

/// A human-readable description of `error`. NIO's own description of a system error names Swift functions and `errno`.
func plainText(of error: any Error) -> String {
    guard let error = error as? IOError else { return "\(error)" }
    return String(cString: strerror(error.errnoCode))
}
