import GyreBase
import GyreMembership

/// The versions of Gyre that the nodes run, and the oldest version to which the cluster can be rolled back.
struct FormatSummary {
    /// The newest format that all members support.
    private let readByAll: FormatVersion
    /// The members that run an older version than others. If there are any, an upgrade is in progress.
    private let older: [MemberRecord]
    /// The members that support an older format than others. New record and message formats stay disabled until these
    /// are upgraded.
    private let late: [MemberRecord]
    /// The oldest version that can open every data directory. Nil if that is not older than the newest running version.
    private let oldest: (version: String, format: FormatVersion)?
    /// Whether upgrading the last node switches the disks to a newer format automatically, which prevents a rollback.
    private let isFinal: Bool
    /// The names of the members that have `hold-format` on, which keeps the current format.
    private let holders: [String]
    /// The newest format that any disk has adopted.
    private let diskFormat: FormatVersion

    /// Returns nil if there are no members.
    init?(_ rows: [StatusSummary.Row]) {
        let members = rows.filter { $0.state != "removed" }.map(\.record)
        guard let newest = members.max(by: { Self.isOlder($0.softwareVersion, $0.format, than: $1) }),
            let least = members.map(\.format).min(), let disk = members.map(\.diskFormat).max()
        else { return nil }
        self.readByAll = least
        self.holders = members.filter(\.holdsFormat).map(\.name)
        self.diskFormat = disk
        self.isFinal = self.holders.isEmpty && least < newest.format
        self.older = members.filter { Self.isOlder($0.softwareVersion, $0.format, than: newest) }
        self.late = members.filter { $0.format < newest.format }
        let needed = max(disk, .previous)
        let release = needed == .previous ? FormatVersion.previousRelease : FormatVersion.currentRelease
        self.oldest = needed <= .current && Self.isOlder(release, needed, than: newest) ? (release, needed) : nil
    }

    /// Whether `version` and `format` are older than those of `other`. Formats are compared first.
    private static func isOlder(_ version: String, _ format: FormatVersion, than other: MemberRecord) -> Bool {
        func numbers(_ version: String) -> [Int] { version.split(separator: ".").map { Int($0) ?? 0 } }
        guard format == other.format else { return format < other.format }
        return numbers(version).lexicographicallyPrecedes(numbers(other.softwareVersion))
    }

    /// The human-readable summary, or nil unless an upgrade is in progress or `hold-format` is on.
    var text: String? {
        let sentences = [self.upgradeText, self.holdText].compactMap(\.self)
        guard !sentences.isEmpty else { return nil }
        var text = sentences.joined(separator: ". ")
        guard let (version, format) = self.oldest else {
            // This version does not know the releases that a cluster of the previous release can go back to.
            return self.diskFormat < .current ? text : "\(text). A rollback to an older version is not possible"
        }
        text += ". You can roll back to \(version) (format \(format))"
        return self.isFinal ? "\(text), but only until the last node is upgraded" : text
    }

    private var upgradeText: String? {
        guard !self.older.isEmpty else { return nil }
        let text = self.older.map { "\($0.name) still runs \($0.softwareVersion) (format \($0.format))" }
            .joined(separator: ", ")
        return self.late.isEmpty ? text : "\(text), so new features are not enabled yet"
    }

    private var holdText: String? {
        guard !self.holders.isEmpty else { return nil }
        return "Format \(self.diskFormat) is held by \(self.holders.joined(separator: ", ")) "
            + "until you run 'gyre settings set hold-format=off'"
    }

    /// The summary as JSON. Unlike `text`, it is present even without an upgrade.
    var json: JSONText {
        .object([
            ("read_by_all", .unsigned(UInt64(self.readByAll.rawValue))),
            ("waits_for", .list(self.late.map { .text($0.name) })),
            ("held_by", .list(self.holders.map { .text($0) })),
            ("can_go_back_to", self.oldest.map { .text($0.version) } ?? .null),
            ("can_go_back_to_format", self.oldest.map { .unsigned(UInt64($0.format.rawValue)) } ?? .null),
        ])
    }
}

extension StatusSummary {
    /// One line that names the nodes with an older version, and the version to which the cluster can be rolled back.
    /// Nil if all nodes run the same version and none has `hold-format` on.
    package var versions: String? { FormatSummary(self.rows)?.text }
}
