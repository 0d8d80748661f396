import Testing

@testable import GyreBackup

@Suite("Which backups are removed")
struct RotationTests {
    /// The keys of each backup, oldest first; how many are kept; the places of those that go.
    private static let cases: [(keys: [UInt64], keep: Int, gone: [Int])] = [
        ([1_000, 900], 1, [0]), ([1_000, 500], 1, [0]), ([1_000, 499], 1, []), ([0, 0], 1, [0]),
        ([1_100, 1_000, 0], 1, [0]), ([1_000, 3, 3], 1, [1]), ([1_000, 3, 1], 1, []), ([1_000, 3, 600], 1, [0, 1]),
        ([1_000, 1_000, 0], 2, [0]), ([1_000, 0, 0], 2, []), ([.max, .max], 1, [0]), ([5], 14, []),
    ]

    @Test(arguments: Self.cases.indices)
    func theLastOneBeforeMostKeysWereGoneStays(number: Int) {
        let (keys, keep, gone) = Self.cases[number]
        let all = keys.enumerated().map { place, keys in
            var receipt = BackupReceipt(backup: "\(place)", cluster: "gyre", nodes: [], beganMilliseconds: 0)
            receipt.keys = keys
            return receipt
        }
        let verdict = Retention(last: keep).judge(all)
        #expect(verdict.outdated == gone.map { "\($0)" })
        #expect(verdict.fuller.count == max(0, keys.count - keep) - gone.count)
    }

    /// A backup that began this many hours after Monday, 2027-01-04T00:00Z.
    private static func backup(hour: UInt64, keys: UInt64 = 10, isConsistent: Bool = true) -> BackupReceipt {
        let began = 1_799_020_800_000 + hour * 3_600_000
        var receipt = BackupReceipt(backup: "\(hour)", cluster: "gyre", nodes: [], beganMilliseconds: began)
        receipt.keys = keys
        receipt.isConsistent = isConsistent
        return receipt
    }

    private static func kept(_ all: [BackupReceipt], by retention: Retention) -> [String] {
        let outdated = retention.judge(all).outdated
        return all.map(\.backup).filter { !outdated.contains($0) }
    }

    @Test func eachPeriodKeepsItsNewestBackup() {
        // The last hours of Monday, of Sunday and of January are 23, 167 and 671.
        let all = [0, 23, 24, 167, 168, 671, 672, 673].map { Self.backup(hour: $0) }
        #expect(Self.kept(all, by: Retention(daily: 14)) == ["23", "24", "167", "168", "671", "673"])
        #expect(Self.kept(all, by: Retention(daily: 3)) == ["168", "671", "673"])
        #expect(Self.kept(all, by: Retention(weekly: 9)) == ["167", "168", "671", "673"])
        #expect(Self.kept(all, by: Retention(last: 2, monthly: 9)) == ["671", "672", "673"])
        #expect(Self.kept(all, by: Retention()).count == all.count)
    }

    @Test func theSafeguardsApplyToRetentionByAge() {
        let mixed = [Self.backup(hour: 1)] + [2, 25, 26].map { Self.backup(hour: $0, isConsistent: false) }
        #expect(Self.kept(mixed, by: Retention(daily: 2)) == ["1", "26"])
        #expect(Self.kept(mixed, by: Retention(daily: 1)) == ["1", "26"])
        let flushed = [Self.backup(hour: 1), Self.backup(hour: 25), Self.backup(hour: 26, keys: 0)]
        #expect(Self.kept(flushed, by: Retention(daily: 2)) == ["1", "25", "26"])
    }
}
