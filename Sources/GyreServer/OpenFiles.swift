import Glibc

/// How many files and connections the process may have open, and who gets them.
package enum OpenFiles {
    /// What the system allows now; without an answer the usual 1,024.
    package static var most: Int {
        var limit = rlimit()
        guard getrlimit(self.resource, &limit) == 0 else { return 1_024 }
        return Int(clamping: min(limit.rlim_cur, 1 << 20))
    }

    /// The part of `most` that HTTP clients get, and as much again peers, at most a thousand each.
    package static func share(of most: Int) -> Int { min(1_024, most / 8) }

    /// Raises the soft limit to the hard one, which is left alone.
    static func raise() {
        var limit = rlimit()
        guard getrlimit(self.resource, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = min(limit.rlim_max, 1 << 20)
        _ = setrlimit(self.resource, &limit)
    }

    private static let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
}

extension ShellLimits {
    /// Lets in no more connections than `files` open files allow, tables, logs, peers and HTTP clients set aside.
    ///
    /// - Returns: how many tables may stay open.
    package mutating func fit(files: Int) -> Int {
        let share = OpenFiles.share(of: files)
        let others = 64
        // More than 500 only of what no connection needs.
        let tables = max(min(500, files / 8), (files - self.connectionsMax - 2 * share - others) / 2)
        self.peerConnectionsMax = min(self.peerConnectionsMax, share)
        self.connectionsMax = max(1, min(self.connectionsMax, files - tables - 2 * share - others))
        return tables
    }
}
