package import GyreBase

/// Statistics of the duration and size of group commits.
package struct CommitFigures: Hashable, Sendable {
    /// A commit that takes at least this long (100 ms) counts as stalled by LevelDB or the disk.
    package static let stallNanoseconds: Int64 = 100_000_000

    /// The durations of commits, including syncs.
    package var microseconds = PowerHistogram()
    /// The number of requests per commit.
    package var writes = PowerHistogram()
    /// The number of stalled commits.
    package var stalls: UInt64 = 0

    package init() {}
}

/// The statistics that LevelDB reports for one level. Sizes are in whole MiB.
package struct LevelFigures: Hashable, Sendable {
    /// The level, 0 to 6.
    package let level: Int
    /// The number of tables in the level.
    package let files: UInt64
    /// The size of the level.
    package let mebibytes: UInt64
    /// The time spent on compactions into this level since the store was opened.
    package let seconds: UInt64
    /// The amount of data that compactions into this level have read.
    package let readMebibytes: UInt64
    /// The amount of data that compactions into this level have written.
    package let writtenMebibytes: UInt64

    /// Parses the rows of the property `leveldb.stats`, which have six integers each. Other lines are skipped, because
    /// the text is meant for humans and may differ between versions of LevelDB.
    package static func read(_ text: String) -> [LevelFigures] {
        text.split(separator: "\n").compactMap { line in
            let words = line.split(separator: " ")
            let numbers = words.compactMap { UInt64($0) }
            guard words.count == 6, numbers.count == 6, numbers[0] <= 6 else { return nil }
            return LevelFigures(
                level: Int(numbers[0]), files: numbers[1], mebibytes: numbers[2], seconds: numbers[3],
                readMebibytes: numbers[4], writtenMebibytes: numbers[5])
        }
    }
}
