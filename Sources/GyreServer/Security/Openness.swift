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
    /// A bit mask: 1 if TLS is not required, plus 2 if authentication is not. It is 0 if only this machine can reach
    /// the node.
    private var openness: UInt64 {
        guard self.isReachedByOthers else { return 0 }
        return (self.tls?.mode == .require ? 0 : 1) + (self.access.mode == .on ? 0 : 2)
    }

    /// The status counters for certificates and authentication.
    var securityCounters: [NodeStatus.Counter] {
        var counters = [NodeStatus.Counter(name: NodeStatus.openToOthers, value: self.openness)]
        if self.access.mode == .off, self.hasStandardUser {
            counters.append(NodeStatus.Counter(name: NodeStatus.defaultUserIgnored, value: 1))
        }
        if let tls = self.tls {
            counters.append(NodeStatus.Counter(name: NodeStatus.certificateEnd, value: tls.expires.milliseconds))
            counters.append(NodeStatus.Counter(name: NodeStatus.certificateFailures, value: tls.failures))
            let renewal = tls.renewal
            counters.append(NodeStatus.Counter(name: NodeStatus.certificateDue, value: renewal.due.milliseconds))
            if let end = renewal.authorityEnd {
                counters.append(NodeStatus.Counter(name: NodeStatus.authorityEnd, value: end.milliseconds))
            }
        }
        return counters
    }

    /// Logs a warning for missing TLS and for missing authentication. Called once, when the node begins to serve.
    func warnOfOpenness() {
        let cures = [
            (
                self.openness & 1 != 0,
                "connections are not encrypted; run 'gyre certs init' and 'gyre certs node NAME', "
                    + "then set --tls-cert, --tls-key and --tls-ca"
            ),
            (self.openness & 2 != 0, "authentication is not required; run 'gyre user add', then 'gyre auth on'"),
        ]
        for (isMissing, text) in cures where isMissing {
            self.log.warning("this node is reachable from other machines, and \(text)")
        }
    }
}
