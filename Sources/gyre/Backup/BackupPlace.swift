import GyreBackup

/// The backups that a command line refers to: a destination and, optionally, one backup in it.
struct BackupPlace {
    let destination: BackupDestination
    /// The name of the selected backup, or nil if none was named.
    let backup: String?

    /// `path` is a destination or the directory of one backup. `backup` is a backup's name, or a path that ends in the
    /// name, as shell completion produces.
    init(_ path: String, backup: String?) throws {
        let named = backup.map { $0.split(separator: "/").last.map(String.init) ?? $0 }
        let (destination, folder) = try BackupLocation(path).open()
        if let named, let folder, named != folder {
            throw CommandFailure(
                .usage,
                "\(path) is the directory of backup \(folder), but --backup names a different backup; omit --backup")
        }
        self.destination = destination
        self.backup = folder ?? named
    }

    /// The named backup, or else all of them, oldest first.
    func all() throws(BackupError) -> [String] {
        guard let backup = self.backup else { return try self.destination.backups() }
        return [try self.destination.chosen(backup)]
    }
}

/// Runs `body`, and converts `NotInBackup` into a failure with the exit code for "key not found".
func reportingLack(_ body: () async throws -> Void) async throws {
    do { try await body() } catch let lack as NotInBackup { throw CommandFailure(.notFound, "\(lack)") }
}
