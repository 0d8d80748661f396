import GyreBase
import GyreSystem

/// Which backups of a cluster to keep. A backup is kept if any rule selects it.
package struct Retention: Hashable, Sendable {
    /// A span of the calendar in UTC.
    private enum Period {
        case day
        case week
        case month

        private static let millisecondsPerDay: UInt64 = 86_400_000

        /// A text that is equal for two times exactly if they are in the same period.
        func label(of milliseconds: UInt64) -> String {
            let day = milliseconds / Self.millisecondsPerDay
            switch self {
            case .day: return "\(day)"
            // A week begins on Monday, and day 0 was a Thursday.
            case .week: return "\((day + 3) / 7)"
            case .month:
                return String(RFC3339.format(WallTime(milliseconds: milliseconds)).dropLast("-DDThh:mm:ssZ".count))
            }
        }
    }

    /// The decision about the backups that no rule selects.
    struct Verdict {
        /// The names of the backups to delete, oldest first.
        var outdated: [String] = []
        /// The backups that are kept because most of their keys are missing from all later ones, newest first.
        var fuller: [BackupReceipt] = []
        /// The backup that is kept because no later one is consistent.
        var lastConsistent: String?
    }

    /// The number of newest backups to keep.
    package var last: Int?
    /// The numbers of days, weeks and months for which to keep one backup. Periods without a backup do not count,
    /// and neither does a period that began during the latest `BackupGap`.
    package var daily: Int?
    package var weekly: Int?
    package var monthly: Int?

    /// Without any rule, all backups are kept.
    package init(last: Int? = nil, daily: Int? = nil, weekly: Int? = nil, monthly: Int? = nil) {
        self.last = last
        self.daily = daily
        self.weekly = weekly
        self.monthly = monthly
    }

    package var usesAge: Bool { self.daily != nil || self.weekly != nil || self.monthly != nil }
    package var keepsAll: Bool { self.last == nil && !self.usesAge }

    /// Judges the backups of one cluster, which are sorted oldest first. The newest is always kept.
    ///
    /// An older backup is also kept if it has more than twice as many keys as every later backup that is kept. The last
    /// backup before a flush therefore survives any number of later backups. At most 64 backups can be kept in this way.
    func judge(_ all: [BackupReceipt]) -> Verdict {
        var verdict = Verdict()
        guard !self.keepsAll else { return verdict }
        let selected = self.select(all)
        let lastConsistent = all.last(where: \.isConsistent)?.backup
        var most: UInt64 = 0
        for receipt in all.reversed() {
            if selected.contains(receipt.backup) {
                most = max(most, receipt.keys)
            } else if receipt.hasLostMost(by: most) {
                verdict.fuller.append(receipt)
                most = receipt.keys
            } else if receipt.backup == lastConsistent {
                verdict.lastConsistent = receipt.backup
            } else {
                verdict.outdated.append(receipt.backup)
            }
        }
        verdict.outdated.reverse()
        return verdict
    }

    private func select(_ all: [BackupReceipt]) -> Set<String> {
        let newest = all.suffix(max(1, self.last ?? 1)).map(\.backup)
        return Set(
            newest + Self.select(all, count: self.daily, per: .day) + Self.select(all, count: self.weekly, per: .week)
                + Self.select(all, count: self.monthly, per: .month))
    }

    /// Selects the newest consistent backup of each of the last `count` periods, or the newest if none is consistent.
    private static func select(_ all: [BackupReceipt], count: Int?, per period: Period) -> [String] {
        guard let count else { return [] }
        var chosen: [BackupReceipt] = []
        for receipt in all {
            guard let rival = chosen.last,
                period.label(of: rival.beganMilliseconds) == period.label(of: receipt.beganMilliseconds)
            else {
                chosen.append(receipt)
                continue
            }
            if receipt.isConsistent || !rival.isConsistent { chosen[chosen.count - 1] = receipt }
        }
        let gap = all.last?.lastGap.map { (from: period.label(of: $0.from), to: period.label(of: $0.to)) }
        let unproven = gap?.from == gap?.to ? nil : gap?.to
        let counted = chosen.indices.filter { period.label(of: chosen[$0].beganMilliseconds) != unproven }
        return chosen.dropFirst(counted.count < count ? 0 : counted[counted.count - count]).map(\.backup)
    }
}
