import Glibc
import GyreBase
import GyreInquiries
import GyreSecurity
import GyreSystem
import Logging
import NIOCore

/// A node's part of a bug report, which its operator gives to strangers.
extension NodeShell {
    /// What the process knows of itself. Neither the store nor the users are looked at.
    var reportAnswer: ReportQuestion.Answer {
        func firstLine(_ path: String) -> String? {
            ProcessFigures.text(of: path)?.split(separator: "\n").first.map(String.init)
        }
        var facts = [
            "version": gyreVersion, "started_at": RFC3339.format(self.startedAt), "time": RFC3339.format(self.now.wall),
        ]
        facts["kernel"] = firstLine("/proc/sys/kernel/osrelease")
        facts["architecture"] = firstLine("/proc/sys/kernel/arch")
        facts["load"] = firstLine("/proc/loadavg")
        let usage = ProcessFigures.usage
        let figures: [String: Int] = [
            "processors": System.coreCount, "memory_bytes": SystemMemory.most, "open_files_max": OpenFiles.most,
            "resident_bytes": Int(clamping: ProcessFigures.residentBytes),
            "resident_bytes_max": usage.ru_maxrss &* 1_024, "cpu_s": usage.ru_utime.tv_sec &+ usage.ru_stime.tv_sec,
            "client_memory_bytes": self.memory.used, "in_flight": self.inFlight,
            "storage_in_flight": self.storageInFlight,
        ]
        return ReportQuestion.Answer(
            facts: facts, figures: figures, settings: self.settingsAnswer.settings,
            log: (self.log.shared?.lines ?? []).map(\.reported))
    }
}

extension LiveLog.Line {
    /// The fields that never say anything of a key, a value, a user or a client. A token is not among them: it confirms a guessed key.
    private static let harmless: Set<String> = [
        "address", "bucket", "bytes", "change", "clients", "count", "format", "got", "handed_to", "hedged", "in_flight",
        "liveness", "member", "member_name", "members", "mode", "needed", "node", "open_files", "operation", "outcome",
        "own_disk_ms", "owner_names", "owners", "peer", "previous", "replicas_ms", "seconds", "seconds_ahead",
        "seconds_behind", "total_ms", "until",
    ]

    /// The reason of a line that speaks of one of these is about nodes or files. Others may quote a request or a record.
    private static let subjectsWithReasons = ["peer", "certificate", "audit log"]

    /// The line without all that is not known to be harmless, so that a field which is added later stays out.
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
