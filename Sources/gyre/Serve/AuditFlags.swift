import ArgumentParser
import GyreMessages
import GyreSecurity
import GyreServer

/// The audit log options of `gyre serve`.
struct AuditFlags: ParsableArguments {
    @Option(
        help: "Audit log file, which records logins, denied requests and admin commands. Disabled by default.",
        completion: .file())
    var audit: String?
    @Option(help: "Also audit reads and writes in this bucket. A trailing * matches a prefix. Can be repeated.")
    var auditBucket: [String] = []
    @Option(
        help: "Record the keys of audited reads and writes: on or off. Default: off.", completion: .list(["on", "off"]))
    var auditKeys: String?
    @Option(help: "Size at which the audit log is rotated to FILE.1. Default: 64MiB.") var auditBytes: String?

    /// The names of these settings.
    static let names = ["audit", "audit-bucket", "audit-keys", "audit-bytes"]

    /// Returns the node's audit settings, or nil if the audit log is disabled.
    func settings(_ settings: ServeSettings, name: String) throws -> AuditSettings? {
        guard let path = try settings.path(self.audit, "audit") else { return nil }
        var result = AuditSettings(log: AuditOptions(path: path, node: name))
        result.buckets = try settings.texts(self.auditBucket, "audit-bucket").map { text in
            guard let scope = BucketScope(text: text) else {
                throw CommandFailure(
                    .usage,
                    "\(settings.label("audit-bucket")) must be a bucket name, a prefix followed by *, or *, "
                        + "not '\(text)'"
                )
            }
            return scope
        }
        result.log.hasKeys = try settings.isOn(self.auditKeys, "audit-keys") ?? false
        if let bytes = try settings.bytes(self.auditBytes, "audit-bytes") {
            guard bytes >= AuditOptions.bytesLeast else {
                throw CommandFailure(
                    .usage,
                    "\(settings.label("audit-bytes")) must be at least \(AuditOptions.bytesLeast) bytes, not \(bytes)")
            }
            result.log.bytesMax = bytes
        }
        return result
    }
}
