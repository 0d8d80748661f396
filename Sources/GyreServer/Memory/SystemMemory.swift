import Glibc

/// How much memory the process may use.
package enum SystemMemory {
    /// The default of `--memory` for this process.
    package static let share = Self.defaultMemoryBytes(limit: Self.most)

    /// The default of `--memory` for a process that may use `limit` bytes: a quarter of `limit`, which leaves room for
    /// the caches, LevelDB and the operating system. Requests may use half of `--memory`, and the largest value must
    /// fit into that half.
    static func defaultMemoryBytes(limit: Int) -> Int { max(16 << 20, limit / 4) }

    /// The default of `--cache`: half of `--memory`, but at least 128 MiB or an eighth of `limit`, whichever is less.
    static func defaultCacheBytes(memoryBytes: Int, limit: Int) -> Int {
        max(memoryBytes / 2, min(128 << 20, limit / 8))
    }

    /// The physical memory of the machine, or the cgroup limit if that is lower.
    package static var most: Int {
        let machine = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        return min(machine, self.groupLimit(ProcessFigures.text) ?? machine)
    }

    /// The lowest memory limit of the process's cgroup and its ancestors, or nil if there is none. `read` returns a
    /// file's text.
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
            // In a container, the path may be the host's, and only the root of the hierarchy is visible.
            var group = parts[2].split(separator: "/")
            while true {
                let path = ([file.folder] + group.map(String.init) + [file.name]).joined(separator: "/")
                // An unlimited cgroup reports either a word or a huge number.
                if let limit = read(path)?.split(whereSeparator: \.isWhitespace).first.flatMap({ Int($0) }) {
                    limits.append(limit)
                }
                guard group.popLast() != nil else { break }
            }
        }
        return limits.min()
    }
}
