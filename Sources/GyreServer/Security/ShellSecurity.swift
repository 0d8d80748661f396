import GyreSecurity
import GyreTLS
import Logging
import NIOCore

/// The state that a shell needs to authenticate and audit requests.
struct ShellSecurity {
    /// The current certificate, or nil if TLS is off.
    var tls: ServerTLS?
    /// The audit log, or nil if it is disabled.
    var audit: AuditTrail?
    /// The users, for code outside the loop.
    var board = AccessSnapshot()
    /// Whether other machines can reach the node.
    var isReachedByOthers = false

    /// Creates a configuration without TLS or an audit log.
    init() {}

    /// Reads the certificate and opens the audit log.
    ///
    /// - Throws: `invalidOption` or `storage` if a file cannot be used.
    init(_ options: ServerOptions, _ log: Logger) throws(ServerError) {
        self.isReachedByOthers = !options.publicListeners.isEmpty
        if let settings = options.tls, settings.mode != .off {
            self.tls = try ServerTLS(settings, cluster: options.cluster, name: options.name, log: log)
        }
        guard let settings = options.audit else { return }
        do throws(AuditError) {
            let file = try AuditLog(settings.log) { failure in
                if let failure {
                    log.error(
                        "cannot write the audit log; refusing administrative commands",
                        metadata: ["reason": "\(failure)"])
                } else {
                    log.notice("audit log is writable again")
                }
            }
            self.audit = AuditTrail(file, buckets: settings.buckets)
        } catch { throw .storage("\(error)") }
    }
}

extension NodeShell {
    /// Writes a command to the audit log before it takes effect. `then` receives the reason if the write fails.
    func record(_ event: AuditEvent, then: @escaping (String?) -> Void) {
        guard let audit = self.audit else { return then(nil) }
        let bound = NIOLoopBound(then, eventLoop: self.loop)
        let loop = self.loop
        audit.log.record(event) { error in
            let reason = error.map { "the command was not run because the audit log cannot be written: \($0)" }
            loop.execute { bound.value(reason) }
        }
    }
}
