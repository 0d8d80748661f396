import ArgumentParser
import GyreBackup
import GyreS3

/// The backups that a command line refers to: a destination and, optionally, one backup in it.
struct BackupPlace {
    let destination: BackupDestination
    /// The name of the selected backup, or nil if none was named.
    let backup: String?

    /// `path` is a destination or the directory of one backup. `backup` is a backup's name, or a path that ends in the
    /// name, as shell completion produces.
    init(_ path: String, backup: String?, s3Options: S3Options) throws {
        let named = backup.map { $0.split(separator: "/").last.map(String.init) ?? $0 }
        let (destination, folder) = try BackupLocation(path, s3Options: s3Options).openForReading()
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

/// The option for S3 credentials that `gyre backup` and `gyre restore` share.
struct InstanceRoleFlag: ParsableArguments {
    @Flag(help: "Use the role of this EC2 instance if no other S3 credentials are configured.")
    var s3InstanceRole = false

    var options: S3Options {
        var options = S3Options()
        options.usesInstanceRole = self.s3InstanceRole
        return options
    }
}

/// Runs `body`, and converts `NotInBackup` into a failure with the exit code for "key not found".
func reportingLack(_ body: () async throws -> Void) async throws {
    do { try await body() } catch let lack as NotInBackup { throw CommandFailure(.notFound, "\(lack)") }
}
