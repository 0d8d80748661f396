import GyreBackup

/// Which backups a command line means: a destination, with the name of one or without, or the folder of one.
struct BackupPlace {
    let destination: BackupDestination
    /// Nil where none was named.
    let backup: String?

    /// `backup` may be a path too, as a shell completes it.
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

/// Runs `body`; what a backup does not have ends the command as a key does that is not found.
func reportingLack(_ body: () async throws -> Void) async throws {
    do { try await body() } catch let lack as NotInBackup { throw CommandFailure(.notFound, "\(lack)") }
}
