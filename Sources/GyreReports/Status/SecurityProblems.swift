import GyreBase
import GyreMembership
import GyreMessages

extension StatusSummary {
    /// Reports certificates that expire soon, and renewed certificates that cannot be used.
    static func endingCertificates(_ rows: [Row]) -> [String] {
        rows.flatMap { row -> [String] in
            let name = row.record.name
            var problems: [String] = []
            guard let report = row.report, let certificate = report.security.certificate else { return [] }
            if certificate.failedRenewals > 0 {
                problems.append("the renewed certificate of \(name) cannot be used: see that node's log for the reason")
            }
            let (end, now) = (certificate.expires.milliseconds, report.clock.clusterTime.milliseconds)
            guard certificate.renewalDue.milliseconds < now else { return problems }
            if let authorityEnd = certificate.authorityExpires?.milliseconds, now < end || authorityEnd == end {
                return problems + [
                    "the CA certificate of \(name) \(Self.ending(authorityEnd, now)): run 'gyre certs init --renew'"
                ]
            }
            return problems + [
                "the certificate of \(name) \(Self.ending(end, now)): run 'gyre certs node \(name)' and "
                    + "copy the files to the node"
            ]
        }
    }

    /// Reports a user `default` that does not restrict anonymous clients, as it would in Redis.
    static func ignoredDefaultUser(_ rows: [Row]) -> [String] {
        guard rows.contains(where: { $0.report?.security.ignoresDefaultUser == true }) else { return [] }
        return [
            "the user 'default' protects nothing, because authentication is off: run 'gyre auth on', or "
                + "'gyre user remove default'"
        ]
    }

    private static func ending(_ end: UInt64, _ now: UInt64) -> String {
        guard end > now else { return "has expired" }
        for (unit, size) in [("day", UInt64(86_400_000)), ("hour", 3_600_000), ("minute", 60_000)] {
            let count = (end - now) / size
            if count > 0 { return "expires in \(countText(count, unit))" }
        }
        return "expires within a minute"
    }

    /// Returns a note that names the nodes without encryption, authentication or a seccomp filter for scripts, and says
    /// how to fix that. Returns nil if there are none. This is not listed in `problems`, because many clusters
    /// deliberately run this way behind a firewall.
    static func openness(_ rows: [Row]) -> String? {
        func names(_ applies: (NodeStatus.Security) -> Bool) -> String {
            rows.filter { $0.report.map { applies($0.security) } ?? false }.map(\.record.name).joined(separator: ", ")
        }
        let plain = names(\.isOpenWithoutTLS)
        let open = names(\.isOpenWithoutLogin)
        let unfenced = names(\.lacksSeccomp)
        let parts = [
            plain.isEmpty ? nil : "connections to \(plain) are not encrypted (see 'gyre certs init')",
            open.isEmpty
                ? nil : "any client that can reach \(open) has full access (see 'gyre user add' and 'gyre auth on')",
            unfenced.isEmpty
                ? nil : "scripts on \(unfenced) run without a seccomp filter (disable them with --scripts off)",
        ]
        let text = parts.compactMap { $0 }.joined(separator: "; ")
        return text.isEmpty ? nil : "security: \(text)"
    }
}
