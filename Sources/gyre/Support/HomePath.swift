import Glibc

/// Expands `~` in paths. A shell does not do that in configuration files, in quoted variables or in `--option=~/path`.
enum HomePath {
    /// Replaces a leading `~` or `~USER` with the home directory, unless a file exists under the literal name.
    static func expanded(_ path: String) -> String {
        path.hasPrefix("~") && access(path, F_OK) != 0 ? self.inHome(path) : path
    }

    /// Expands `~` in a data directory's path, unless a store exists at the literal path. Earlier versions took `~`
    /// literally, and a node must not abandon a store that they created.
    static func dataDirectory(_ path: String) -> String {
        guard path.hasPrefix("~") else { return path }
        return self.hasStore(path) ? path : self.inHome(path)
    }

    /// Whether a node has used the directory. A directory that exists but cannot be searched is assumed to have a
    /// store.
    static func hasStore(_ path: String) -> Bool {
        ["/identity.json", "/store"].contains { access(path + $0, F_OK) == 0 }
            || access(path, F_OK) == 0 && access(path, X_OK) != 0
    }

    /// Replaces the leading `~` or `~USER`. As in a shell, the path is unchanged if the user is unknown.
    private static func inHome(_ path: String) -> String {
        let user = path.dropFirst().prefix { $0 != "/" }
        let rest = path[user.endIndex...]
        if user.isEmpty, let home = EnvironmentNames.value(ofWhole: "HOME") { return home + rest }
        let entry = user.isEmpty ? getpwuid(geteuid()) : getpwnam(String(user))
        guard let home = entry?.pointee.pw_dir else { return path }
        return String(cString: home) + rest
    }
}
