import Glibc

/// The process's limit on open files, and how it is divided.
package enum OpenFiles {
    /// The current soft limit, or the usual 1,024 if it cannot be determined.
    package static var most: Int {
        var limit = rlimit()
        guard getrlimit(self.resource, &limit) == 0 else { return 1_024 }
        return Int(clamping: min(limit.rlim_cur, 1 << 20))
    }

    /// The number of descriptors for HTTP clients, at most 1,024. Peers get the same number.
    package static func share(of most: Int) -> Int { min(1_024, most / 8) }

    /// Raises the soft limit to the hard limit.
    static func raise() {
        var limit = rlimit()
        guard getrlimit(self.resource, &limit) == 0, limit.rlim_cur < limit.rlim_max else { return }
        limit.rlim_cur = min(limit.rlim_max, 1 << 20)
        _ = setrlimit(self.resource, &limit)
    }

    private static let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
}

extension ShellLimits {
    /// Lowers the connection limits to fit into `files` descriptors, after reserving some for LevelDB's table files,
    /// logs, peers and HTTP clients.
    ///
    /// - Returns: The number of table files that LevelDB may keep open.
    package mutating func fit(files: Int) -> Int {
        let share = OpenFiles.share(of: files)
        let others = 64
        // Tables get more than 500 descriptors only if connections do not need them.
        let tables = max(min(500, files / 8), (files - self.connectionsMax - 2 * share - others) / 2)
        self.peerConnectionsMax = min(self.peerConnectionsMax, share)
        self.connectionsMax = max(1, min(self.connectionsMax, files - tables - 2 * share - others))
        return tables
    }
}
