import CoreMetrics
import Dispatch
import Glibc
import GyreBase
import GyreLevelDB
import Synchronization

/// A snapshot of a store's statistics since it was opened.
struct EngineSample: Sendable {
    let commits: CommitFigures
    let filter: FilterFigures
    let cache: CacheFigures
    /// The free disk space, or nil if it cannot be determined.
    let room: DiskRoom?
    /// LevelDB's most recent corruption message.
    let damage: String?
    let hasUnsavedFile: Bool
    /// The number of `damaged-N` directories.
    let setAsideCount: Int

    init(_ engine: LevelDBEngine) {
        self.commits = engine.commitFigures
        self.filter = engine.filterFigures
        self.cache = engine.cacheFigures
        self.room = engine.room
        self.damage = engine.damage
        self.hasUnsavedFile = engine.hasUnsavedFile
        self.setAsideCount = engine.setAsideCount
    }
}

/// The resource usage of this process, as the operating system reports it.
enum ProcessFigures {
    /// The CPU time and the peak memory usage.
    static var usage: rusage {
        var usage = rusage()
        getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
        return usage
    }

    /// The resident set size, or zero if it cannot be determined.
    static var residentBytes: UInt64 {
        guard let words = self.text(of: "/proc/self/statm")?.split(separator: " "), words.count > 1,
            let pages = UInt64(words[1])
        else { return 0 }
        return pages * UInt64(sysconf(Int32(_SC_PAGESIZE)))
    }

    /// The beginning of a small file; nil when it cannot be read.
    static func text(of path: String) -> String? {
        guard let file = fopen(path, "r") else { return nil }
        defer { fclose(file) }
        var bytes = [UInt8](repeating: 0, count: 4 << 10)
        let count = fread(&bytes, 1, bytes.count, file)
        return String(decoding: bytes.prefix(count), as: UTF8.self)
    }
}

/// Gauges of LevelDB's levels, which are updated on each scrape.
final class LevelGauges: Sendable {
    /// How long a scrape waits for LevelDB.
    private static let waitMillisecondsMax = 500

    private let isRefreshing = Atomic<Bool>(false)
    private let gauges: [(files: Gauge, bytes: Gauge, seconds: Gauge, read: Gauge, written: Gauge)]

    init() {
        func gauge(_ name: String, _ level: Int) -> Gauge {
            Gauge(label: "gyre_leveldb_\(name)", dimensions: [("level", "\(level)")])
        }
        self.gauges = (0...6).map { level in
            (
                gauge("level_files", level), gauge("level_bytes", level), gauge("compaction_seconds", level),
                gauge("compaction_read_bytes", level), gauge("compaction_written_bytes", level)
            )
        }
    }

    /// Reads the levels on another thread, because a thread that waits for a stalled disk may hold LevelDB's lock.
    func refresh(from engine: LevelDBEngine) async {
        guard !self.isRefreshing.exchange(true, ordering: .acquiring) else { return }
        let (ended, end) = AsyncStream<Void>.makeStream()
        DispatchQueue.global().async {
            self.set(LevelFigures.read(engine.levelStatistics))
            self.isRefreshing.store(false, ordering: .releasing)
            end.finish()
        }
        DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(Self.waitMillisecondsMax)) { end.finish() }
        for await _ in ended {}
    }

    /// Updates the gauges from LevelDB's statistics, which omit levels that were never used.
    private func set(_ levels: [LevelFigures]) {
        for level in levels where self.gauges.indices.contains(level.level) {
            let gauge = self.gauges[level.level]
            gauge.files.record(level.files)
            gauge.bytes.record(level.mebibytes << 20)
            gauge.seconds.record(level.seconds)
            gauge.read.record(level.readMebibytes << 20)
            gauge.written.record(level.writtenMebibytes << 20)
        }
    }
}
