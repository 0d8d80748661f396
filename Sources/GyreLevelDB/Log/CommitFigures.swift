public import GyreBase

/// Statistics of the duration and size of group commits.
public struct CommitFigures: Hashable, Sendable {
    /// A commit that takes at least this long (100 ms) counts as stalled by LevelDB or the disk.
    public static let stallNanoseconds: Int64 = 100_000_000

    /// The durations of commits, including syncs.
    public var microseconds = PowerHistogram()
    /// The number of requests per commit.
    public var writes = PowerHistogram()
    /// The number of stalled commits.
    public var stalls: UInt64 = 0

    public init() {}
}

/// The statistics that LevelDB reports for one level. Sizes are in whole MiB.
public struct LevelFigures: Hashable, Sendable {
    /// The level, 0 to 6.
    public let level: Int
    /// The number of tables in the level.
    public let files: UInt64
    /// The size of the level.
    public let mebibytes: UInt64
    /// The time spent on compactions into this level since the store was opened.
    public let seconds: UInt64
    /// The amount of data that compactions into this level have read.
    public let readMebibytes: UInt64
    /// The amount of data that compactions into this level have written.
    public let writtenMebibytes: UInt64

    /// Parses the rows of the property `leveldb.stats`, which have six integers each. Other lines are skipped, because
    /// the text is meant for humans and may differ between versions of LevelDB.
    public static func read(_ text: String) -> [LevelFigures] {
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
