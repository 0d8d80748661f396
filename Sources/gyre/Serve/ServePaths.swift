import ArgumentParser
import CoreFoundation
import Glibc
import GyreSystem

/// Checks the paths that a node writes to. No file is created or locked, because the node may be running already.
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
        guard let code = self.obstacle(existing, W_OK | X_OK) else { return }
        try self.report(code, path: path, setting: "data")
    }

    /// Fails if a node could not append to the file at `path`. `created` is a directory that the node creates first.
    static func check(file path: String?, for setting: String, after created: String? = nil) throws(CommandFailure) {
        guard let path else { return }
        let parent = Directories.parent(of: path)
        let code: Int32?
        if let type = self.fileType(path) {
            code = type == S_IFDIR ? EISDIR : self.obstacle(path, W_OK)
        } else if self.fileType(parent) == nil, created == parent || created == parent + "/" {
            code = self.obstacle(Directories.parent(of: parent), F_OK)
        } else {
            code = self.obstacle(parent + "/.", W_OK | X_OK)
        }
        guard let code else { return }
        try self.report(code, path: path, setting: setting)
    }

    /// Reports the `errno` value `code` for `path`. A missing permission is only a warning, because the node often runs
    /// as a different user than the check.
    private static func report(_ code: Int32, path: String, setting: String) throws(CommandFailure) {
        guard code == EACCES else {
            let reason = String(cString: strerror(code))
            throw CommandFailure(.inputOutput, "cannot write \(path): \(reason); choose another path with --\(setting)")
        }
        StandardStreams.writeError("gyre: warning: this user cannot write \(path); make sure that the node's user can")
    }

    private static func fileType(_ path: String) -> mode_t? {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
    }

    private static func obstacle(_ path: String, _ mode: Int32) -> Int32? {
        access(path, mode) == 0 ? nil : errno
    }
}
