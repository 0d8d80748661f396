import Glibc

/// How much memory the process may use.
package enum SystemMemory {
    /// What `--memory` is unless it is set.
    package static let share = Self.defaultMemoryBytes(limit: Self.most)

    /// The default of `--memory` for a process that may use `limit` bytes: a quarter, so that caches, LevelDB and the system have room beside it.
    /// Requests get half of it, which has to hold the largest value.
    static func defaultMemoryBytes(limit: Int) -> Int { max(16 << 20, limit / 4) }

    /// The default of `--cache`: half of `--memory`. A small `--memory` does not push it below 128 MiB, or below an eighth of a small limit.
    static func defaultCacheBytes(memoryBytes: Int, limit: Int) -> Int {
        max(memoryBytes / 2, min(128 << 20, limit / 8))
    }

    /// What the machine has, or a control group allows.
    package static var most: Int {
        let machine = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        return min(machine, self.groupLimit(ProcessFigures.text) ?? machine)
    }

    /// The least limit of the control group that the process is in, and of those around it; nil when there is none. `read` gives a file's text.
    static func groupLimit(_ read: (String) -> String?) -> Int? {
        var limits: [Int] = []
        for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let parts = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard parts.count == 3 else { continue }
            let file: (folder: String, name: String)
            switch parts[1] {
            case "": file = ("/sys/fs/cgroup", "memory.max")
            case "memory": file = ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
            default: continue
            }
            // In a container the path may be that of the machine, and only its root can be seen.
            var group = parts[2].split(separator: "/")
            while true {
                let path = ([file.folder] + group.map(String.init) + [file.name]).joined(separator: "/")
                // A group without a limit says so in a word, or with a number that no machine has.
                if let limit = read(path)?.split(whereSeparator: \.isWhitespace).first.flatMap({ Int($0) }) {
                    limits.append(limit)
                }
                guard group.popLast() != nil else { break }
            }
        }
        return limits.min()
    }
}
