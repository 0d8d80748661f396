/// How far a backup or a restore has come.
package struct BackupProgress: Sendable {
    /// Partitions done, of how many.
    package var done = 0
    /// See `done`.
    package var planned = 0
    /// Keys in them.
    package var keys: UInt64 = 0
}

/// Whoever watches a backup or a restore.
package protocol BackupMeter: Sendable {
    /// What is being done or waited for.
    func say(_ text: String)
    /// What the operator must know, however the output is read.
    func warn(_ text: String)
    /// How far it is.
    func show(_ progress: BackupProgress)
}
