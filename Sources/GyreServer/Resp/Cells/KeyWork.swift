import GyreBase
import GyreMessages
import GyreWire
import NIOCore

/// Commands that run in isolation: an `EXEC`, a script, or one command of several keys. `KeyTransaction` carries it out.
struct KeyWork {
    enum Part {
        case command(KeyCommand)
        case script(RespScript)
        /// Goes out when all is written.
        case publish(ByteBuffer, channel: ByteBuffer)
        /// A command about the connection or the server, which runs when all is written.
        case later(RespParser)
    }

    /// The most keys that a script names, and that a client watches.
    static let keysMax = 4_096
    /// The most keys that are locked at once.
    static let locksMax = 2 * Self.keysMax

    let parts: [Part]
    let watch: RespWatch?
    /// Whether it changes nothing, and so takes no locks.
    let isRead: Bool
    /// The keys that are read first, in the order in which all nodes lock them, so that no two wait for each other.
    let names: [ObjectName]

    init(_ parts: [Part], watch: RespWatch? = nil, isRead: Bool = false) {
        var names = watch?.names ?? []
        for part in parts {
            switch part {
            case .command(let command): names.formUnion(command.names)
            case .script(let script): names.formUnion(script.names)
            case .publish, .later: break
            }
        }
        (self.parts, self.watch, self.isRead, self.names) = (parts, watch, isRead, names.sorted())
    }

    var hasScript: Bool { self.parts.contains { if case .script = $0 { true } else { false } } }
    var hasLater: Bool { self.parts.contains { if case .later = $0 { true } else { false } } }

    /// What it touches in its pipeline. A script may use any key, and a message follows the writes of all.
    var access: RespAccess {
        let isAboutNames = self.parts.allSatisfy { if case .command = $0 { true } else { false } }
        return RespAccess(self.isRead ? .read : .update, isAboutNames ? self.names : [])
    }
}
