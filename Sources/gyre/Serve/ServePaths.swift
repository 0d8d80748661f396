import ArgumentParser
import Glibc
import GyreSystem

/// The paths that a node writes to. Nothing here creates or locks a file, because `--check` may run beside the node.
enum ServePaths {
    /// The directory that the setting `data` refers to.
    static func dataDirectory(_ setting: String) throws(CommandFailure) -> String {
        let path = HomePath.dataDirectory(setting)
        guard path.hasPrefix("~") else { return path }
        guard HomePath.hasStore(path) else {
            throw CommandFailure(
                .usage, "cannot find the home directory in \(path); give the full path of the data directory")
        }
        StandardStreams.writeError(
            "gyre: warning: using the existing store in ./\(path), which is relative to the working directory; "
                + "to use the home directory, stop the node and move the store there")
        return path
    }

    /// Fails if a node could not use `path` as its data directory.
    static func check(dataDirectory path: String) throws(CommandFailure) {
        var existing = path
        var status = stat()
        while lstat(existing, &status) != 0, Directories.parent(of: existing) != existing {
            existing = Directories.parent(of: existing)
        }
        guard self.fileType(existing) == S_IFDIR else {
            throw CommandFailure(.inputOutput, "\(existing) is not a directory; choose another path with --data")
        }
        guard let reason = self.obstacle(existing, W_OK | X_OK) else { return }
        guard existing != path else {
            throw CommandFailure(
                .inputOutput, "cannot use \(path): \(reason); make the data directory writable for this user")
        }
        // A service manager may create the directory just before it starts the node.
        StandardStreams.writeError(
            "gyre: warning: this user cannot create \(path): \(reason); create it before you start the node")
    }

    /// Fails if a node could not append to the file at `path`. `created` is a directory that the node creates first.
    static func check(file path: String?, for setting: String, after created: String? = nil) throws(CommandFailure) {
        guard let path else { return }
        let parent = Directories.parent(of: path)
        let reason: String?
        if let type = self.fileType(path) {
            reason = type == S_IFDIR ? "it is a directory" : self.obstacle(path, W_OK)
        } else if self.fileType(parent) == nil, created == parent || created == parent + "/" {
            reason = self.obstacle(Directories.parent(of: parent), F_OK)
        } else {
            reason = self.obstacle(parent + "/.", W_OK | X_OK)
        }
        guard let reason else { return }
        throw CommandFailure(.inputOutput, "cannot write \(path): \(reason); choose another path with --\(setting)")
    }

    private static func fileType(_ path: String) -> mode_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
    }

    private static func obstacle(_ path: String, _ mode: Int32) -> String? {
        access(path, mode) == 0 ? nil : String(cString: strerror(errno))
    }
}
