import Glibc
import GyreAdmin
import GyreBase
import GyreSecurity
import GyreSystem
import Logging
import NIOCore

/// A node's part of a bug report, which the operator may share with third parties.
struct ProcessReport {
    private let shell: NodeShell

    init(_ shell: NodeShell) { self.shell = shell }

    /// Describes the process, without reading the store or the users.
    var answer: ReportQuestion.Answer {
        func firstLine(_ path: String) -> String? {
            ProcessFigures.text(of: path)?.split(separator: "\n").first.map(String.init)
        }
        var facts = [
            "version": gyreVersion, "started_at": RFC3339.format(self.shell.startedAt),
            "time": RFC3339.format(self.shell.now.wall),
        ]
        facts["kernel"] = firstLine("/proc/sys/kernel/osrelease")
        facts["architecture"] = firstLine("/proc/sys/kernel/arch")
        facts["load"] = firstLine("/proc/loadavg")
        let usage = ProcessFigures.usage
        let figures: [String: Int] = [
            "processors": System.coreCount, "memory_bytes": SystemMemory.most, "open_files_max": OpenFiles.most,
            "resident_bytes": Int(clamping: ProcessFigures.residentBytes),
            "resident_bytes_max": usage.ru_maxrss &* 1_024, "cpu_s": usage.ru_utime.tv_sec &+ usage.ru_stime.tv_sec,
            "client_memory_bytes": self.shell.memory.used, "in_flight": self.shell.inFlight,
            "storage_in_flight": self.shell.storageInFlight,
        ]
        return ReportQuestion.Answer(
            facts: facts, figures: figures, settings: self.shell.settings.current.settings,
            log: (self.shell.log.shared?.lines ?? []).map(\.reported))
    }
}

extension LiveLog.Line {
    /// The log fields that never reveal a key, a value, a user or a client. Tokens are excluded, because a token can
    /// confirm a guessed key.
    private static let harmless: Set<String> = [
        "address", "bucket", "bytes", "change", "clients", "count", "format", "got", "handed_to", "hedged", "in_flight",
        "liveness", "member", "member_name", "members", "mode", "needed", "node", "open_files", "operation", "outcome",
        "own_disk_ms", "owner_names", "owners", "peer", "previous", "replicas_ms", "seconds", "seconds_ahead",
        "seconds_behind", "total_ms", "until",
    ]

    /// If a message mentions one of these subjects, its `reason` concerns only nodes or files. Other reasons may quote
    /// a request or a record.
    private static let subjectsWithReasons = ["peer", "certificate", "audit log"]

    /// The line with all fields redacted that are not known to be harmless. New fields are therefore redacted by
    /// default.
    fileprivate var reported: ReportQuestion.Line {
        let hasReason = Self.subjectsWithReasons.contains { self.message.contains($0) }
        let fields = self.metadata.map { name, value -> (String, String?) in
            (name, Self.harmless.contains(name) || name == "reason" && hasReason ? value : nil)
        }
        return ReportQuestion.Line(
            time: RFC3339.format(self.at, precision: .milliseconds), level: self.level.rawValue, message: self.message,
            fields: Dictionary(uniqueKeysWithValues: fields))
    }
}
