import Dispatch
import Glibc
import GyreSecurity
import GyreServer

/// SIGHUP: look at the certificate's files now, and open the audit log anew. A node that has neither does nothing; none ends by it.
final class ReloadSignal {
    private let source: any DispatchSourceSignal

    /// Takes away the signal's usual effect, which is the end: a source only sees it beside that. To be called before the node starts,
    /// which may take long.
    static func disarm() { signal(SIGHUP, SIG_IGN) }

    /// Caught until `cancel`.
    init(_ server: GyreServer) {
        let source = DispatchSource.makeSignalSource(signal: SIGHUP, queue: DispatchQueue(label: "gyre.reload"))
        source.setEventHandler {
            server.tls?.renewSoon()
            server.audit?.log.reopen()
        }
        source.resume()
        self.source = source
    }

    /// Does nothing about the signal any more.
    func cancel() { self.source.cancel() }
}
