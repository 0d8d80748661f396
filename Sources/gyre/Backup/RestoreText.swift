import GyreBackup
import GyreBase
import GyreMessages
import GyreReports
import NIOCore

/// Formats the result of a restore as text or JSON.
struct RestoreText {
    /// The maximum number of keys that a terminal lists as newer in the cluster than in the backup.
    private static let terminalKeysMax = 20

    let report: RestoreReport
    let into: String?
    let isDry: Bool

    var json: JSONText {
        let report = self.report
        let newer = report.newerKeys.map { key in
            JSONText.object(key.name.jsonFields + [("backup", .text(key.inBackup)), ("cluster", .text(key.inCluster))])
        }
        func names(_ buckets: [ByteBuffer]) -> JSONText { .list(buckets.map { .text(String(buffer: $0)) }) }
        let strictness = report.isRedisStrict.map { isOn in
            JSONText.object([
                ("backup", report.receipt.isRedisStrict.map(JSONText.bool) ?? .null), ("cluster", .bool(isOn)),
            ])
        }
        return .object(
            [
                ("backup", .text(report.receipt.backup)), ("keys", .unsigned(report.all)),
                ("written", .unsigned(report.written)), ("same", .unsigned(report.same)),
                ("newer", .unsigned(report.newer)),
                ("expired", .unsigned(report.expired)), ("removed", .unsigned(report.removed)),
                ("dry_run", .bool(self.isDry)), ("consistent", .bool(report.receipt.isConsistent)),
                ("newer_keys", .list(newer)), ("buckets_set", names(report.setBuckets)),
                ("buckets_newer", names(report.newerBuckets)), ("users", report.users?.json ?? .null),
                ("strict_redis", strictness ?? .null),
            ] + report.failures.jsonFields)
    }

    var lines: [String] {
        let report = self.report
        func names(_ buckets: [ByteBuffer]) -> String { someOf(buckets.map { String(buffer: $0) }) }
        var lines = [
            "backup   \(report.receipt.backup) of cluster \(report.receipt.cluster)"
                + (self.isDry ? "; dry run: the following lines show what a restore would do" : ""),
            "cut      \(report.receipt.consistencyText)",
            "written  \(countText(report.written, "key"))" + (self.into.map { " into bucket \($0)" } ?? ""),
            "same     \(countText(report.same, "key")) already matched the backup",
        ]
        if report.newer > 0 { lines += self.newerLines }
        if report.expired > 0 {
            lines.append("expired  \(countText(report.expired, "key")) not restored because the TTL has run out")
        }
        if report.removed > 0 {
            lines.append("removed  \(countText(report.removed, "key")) restored earlier but not in this backup")
        }
        if !report.setBuckets.isEmpty {
            lines.append("buckets  properties restored: \(names(report.setBuckets))")
        }
        if !report.newerBuckets.isEmpty {
            lines.append(
                "buckets  properties set in this cluster were kept (use --overwrite to replace "
                    + "them): \(names(report.newerBuckets))"
            )
        }
        lines += report.users?.lines ?? []
        lines += report.failures.lines
        if self.isDry { return lines + ["nothing was changed"] }
        return report.users?.failure == nil && report.failures.isEmpty ? lines + ["done"] : lines
    }

    private var newerLines: [String] {
        let all = self.report.newerKeys
        let shown = StandardStreams.isTerminal ? all.prefix(Self.terminalKeysMax) : all[...]
        var table = TextTable([.init("BUCKET"), .init("KEY"), .init("IN THE BACKUP"), .init("IN THE CLUSTER")])
        for key in shown {
            table.add([KeyText(key.name.bucket).word, KeyText(key.name.key).word, key.inBackup, key.inCluster])
        }
        var rest = table.lines
        if UInt64(shown.count) < self.report.newer {
            let way =
                shown.count < all.count
                ? "to list them, use --dry-run and pipe the output" : "to list them, use --dry-run with --prefix"
            rest.append("and \(self.report.newer - UInt64(shown.count)) more; \(way)")
        }
        guard self.into == nil else {
            return [
                "newer    \(countText(self.report.newer, "key")) kept with a different value in that "
                    + "bucket; use --overwrite to replace"
            ]
                + rest.map { "         " + $0 }
        }
        rest.append(
            "to replace one key, use --backup \(self.report.receipt.backup) --bucket BUCKET --key KEY --overwrite")
        rest.append("to keep both values, use --into OTHER_BUCKET instead of --overwrite")
        return [
            "newer    kept \(countText(self.report.newer, "key")) written after the backup "
                + "started; use --overwrite to replace"
        ]
            + rest.map { "         " + $0 }
    }
}

extension UserOutcome {
    fileprivate var json: JSONText {
        func names(_ users: [UserName]) -> JSONText { .list(users.map { .text("\($0)") }) }
        return .object([
            ("added", names(self.added)), ("present", names(self.present)), ("differing", names(self.differing)),
            ("removed", names(self.removed)), ("skipped", self.skipped.map(JSONText.text) ?? .null),
            ("auth", .text(self.mode.text)), ("auth_set", .bool(self.isModeSet)),
        ])
    }

    fileprivate var lines: [String] {
        let groups = [
            (self.added, "added"), (self.present, "already present (secrets not changed)"),
            (self.differing, "different from the backup (not changed)"),
            (self.removed, "previously removed from this cluster (not added again)"),
        ]
        var lines = groups.filter { !$0.0.isEmpty }.map { users, text in
            "users    \(users.count) \(text): \(users.map(\.description).joined(separator: ", "))"
        }
        if lines.isEmpty {
            lines = ["users    none restored: \(self.skipped ?? "all users in the backup had been removed")"]
        }
        let meaning = self.mode == .on ? "clients must authenticate" : "the cluster accepts unauthenticated clients"
        return lines + ["auth     \(self.isModeSet ? "set to" : "is") \(self.mode.text): \(meaning)"]
    }
}
