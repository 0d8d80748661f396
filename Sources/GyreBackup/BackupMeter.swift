/// The progress of a backup or a restore.
package struct BackupProgress: Sendable {
    /// The number of partitions completed.
    package var done = 0
    /// The total number of partitions.
    package var planned = 0
    /// The number of keys in the completed partitions.
    package var keys: UInt64 = 0
}

/// Receives the progress and messages of a backup or a restore.
package protocol BackupMeter: Sendable {
    /// Reports what the command is currently doing or waiting for.
    func say(_ text: String)
    /// Reports a warning that the operator must see in every output mode.
    func warn(_ text: String)
    /// Reports the progress.
    func show(_ progress: BackupProgress)
}
