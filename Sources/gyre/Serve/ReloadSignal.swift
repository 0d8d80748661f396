import Dispatch
import Glibc
import GyreSecurity
import GyreServer

/// Handles SIGHUP by checking the certificate files for changes and reopening the audit log. A node that has neither
/// ignores the signal. SIGHUP never terminates a node.
final class ReloadSignal {
    private let source: any DispatchSourceSignal

    /// Disables the default action of SIGHUP, which would terminate the process even with a dispatch source installed.
    /// Call this before starting the node, because startup can take a long time.
    static func disarm() { signal(SIGHUP, SIG_IGN) }

    /// Handles the signal until `cancel` is called.
    init(_ server: GyreServer) {
        let source = DispatchSource.makeSignalSource(signal: SIGHUP, queue: DispatchQueue(label: "gyre.reload"))
        source.setEventHandler {
            server.tls?.renewSoon()
            server.audit?.log.reopen()
        }
        source.resume()
        self.source = source
    }

    /// Stops handling the signal.
    func cancel() { self.source.cancel() }
}
