import GyreBase
package import GyreMembership
import GyreMessages
import GyreNode
import GyreSecurity
import GyreTLS
import Logging
import NIOCore

extension ServerOptions {
    /// The listeners that other machines may be able to reach. A host name other than `localhost` counts as public,
    /// because its address can change.
    package var publicListeners: [PeerAddress] {
        ([self.listen, self.resp].compactMap { $0 } + self.otherListeners).filter { address in
            guard let ip = (try? SocketAddress(ipAddress: address.host, port: 0))?.ipAddress else {
                return address.host.lowercased() != "localhost"
            }
            return ip != "::1" && !ip.hasPrefix("127.")
        }
    }
}

/// Warns about nodes that other machines can reach without TLS or authentication.
extension NodeShell {
    var isOpenWithoutTLS: Bool { self.isReachedByOthers && self.tls?.mode != .require }
    var isOpenWithoutLogin: Bool { self.isReachedByOthers && self.access.mode != .on }

    /// Logs a warning for missing TLS and for missing authentication. Called once, when the node begins to serve.
    func warnOfOpenness() {
        let cures = [
            (
                self.isOpenWithoutTLS,
                "connections are not encrypted; run 'gyre certs init' and 'gyre certs node NAME', "
                    + "then set --tls-cert, --tls-key and --tls-ca"
            ),
            (self.isOpenWithoutLogin, "authentication is not required; run 'gyre user add', then 'gyre auth on'"),
        ]
        for (isMissing, text) in cures where isMissing {
            self.log.warning("this node is reachable from other machines, and \(text)")
        }
    }
}
