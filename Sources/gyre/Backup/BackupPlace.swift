import GyreBackup

/// Which backups a command line means: a directory of them, with the name of one or without, or the folder of one.
struct BackupPlace {
    let directory: BackupDirectory
    /// Nil where none was named.
    let backup: String?

    /// `backup` may be a path too, as a shell completes it.
    init(_ path: String, backup: String?) throws(CommandFailure) {
        let named = backup.map { $0.split(separator: "/").last.map(String.init) ?? $0 }
        let given = BackupDirectory(path)
        guard let (directory, folder) = given.enclosing else {
            (self.directory, self.backup) = (given, named)
            return
        }
        guard named ?? folder == folder else {
            throw CommandFailure(
                .usage,
                "\(path) is the directory of backup \(folder), but --backup names a different backup; omit --backup")
        }
        (self.directory, self.backup) = (directory, folder)
    }

    /// The named backup, or else all of them, oldest first.
    func all() throws(BackupError) -> [String] {
        guard let backup = self.backup else { return try self.directory.backups() }
        return [try self.directory.chosen(backup)]
    }
}

/// Runs `body`; what a backup does not have ends the command as a key does that is not found.
func reportingLack(_ body: () async throws -> Void) async throws {
    do { try await body() } catch let lack as NotInBackup { throw CommandFailure(.notFound, "\(lack)") }
}
