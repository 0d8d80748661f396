import ArgumentParser
import GyreImportExport
import GyreReports
import GyreSecurity

/// Groups the commands for audit logs.
struct AuditCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit", abstract: "Verify a node's audit log.", subcommands: [AuditVerifyCommand.self])
}

/// Verifies the hash chain of an audit log.
struct AuditVerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Verify that no line of an audit log was modified or removed.",
        discussion: """
            Pass all audit log files of one node, in any order:

              gyre audit verify audit.log*

            The lines of the log form a hash chain, which is verified starting from the oldest file. The exit code is \
            1 if the chain is broken.

            The chain cannot protect the last line, because no later line refers to it. This command therefore \
            prints the hash of the last line. Keep that hash on another machine, and compare it later to detect \
            changes at the end of the log.
            """
    )

    @Flag(help: "Print the result or error as JSON.") var json = false
    @Argument(help: "Audit log files of one node.", completion: .file(), transform: HomePath.expanded) var files:
        [String]

    func run() async throws {
        try await reportingFailures(json: self.json) {
            let report = try AuditLog.verify(self.files)
            if self.json {
                StandardStreams.writeLine(report.json.line)
            } else {
                for line in report.text { StandardStreams.writeLine(line) }
            }
            if !report.isWhole { throw ExitCode.notHealthy }
        }
    }
}

extension AuditError: InputOutputError {}

extension AuditReport {
    /// The human-readable report. Its last line is the verdict.
    fileprivate var text: [String] {
        var lines = self.findings.map { "\($0.file):\($0.line): \($0.kind.text)" }
        guard let events = self.events else { return lines + ["no events"] }
        lines.append("events \(events.lowerBound) to \(events.upperBound), last hash \(self.lastHash)")
        return lines + [self.isWhole ? "intact" : "broken"]
    }

    fileprivate var json: JSONText {
        let findings = self.findings.map { finding in
            JSONText.object([
                ("file", .text(finding.file)), ("line", .integer(Int64(finding.line))),
                ("finding", .text(finding.kind.word)),
                ("message", .text(finding.kind.text)),
            ])
        }
        return .object([
            ("whole", .bool(self.isWhole)), ("lines", .integer(Int64(self.lines))),
            ("first", self.events.map { .unsigned($0.lowerBound) } ?? .null),
            ("last", self.events.map { .unsigned($0.upperBound) } ?? .null), ("last_hash", .text(self.lastHash)),
            ("findings", .list(findings)),
        ])
    }
}

extension AuditReport.Finding.Kind {
    /// The name of the finding in JSON output.
    fileprivate var word: String {
        switch self {
        case .changed: "changed"
        case .missing: "missing"
        case .begunAnew: "begun_anew"
        case .cut: "cut"
        }
    }

    /// The human-readable description of the finding.
    fileprivate var text: String {
        switch self {
        case .changed(let sequence): "event \(sequence) was modified"
        case .missing(let range) where range.count == 1: "event \(range.lowerBound) is missing"
        case .missing(let range): "events \(range.lowerBound) to \(range.upperBound) are missing"
        case .begunAnew:
            "the hash chain restarts here; earlier events are missing, or the node did not find them when it started"
        case .cut: "this line was truncated by a node crash or disk failure, not by tampering"
        }
    }
}
