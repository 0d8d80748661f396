import ArgumentParser

/// The exit codes of the process (docs/reference/cli.md). Scripts depend on them, so they must never be renumbered.
extension ExitCode {
    /// The key does not exist.
    static let notFound = ExitCode(1)
    /// `gyre status --check` found a problem. Most monitoring systems treat this code as a warning.
    static let notHealthy = ExitCode(1)
    /// `gyre can-stop` found that the node cannot stop, or `gyre cancel` came too late.
    static let refusedByCluster = ExitCode(1)
    /// After an import or a restore, the cluster lacks some of the source's data.
    static let different = ExitCode(1)
    /// Too few replicas responded in time.
    static let quorumMissed = ExitCode(2)
    /// There are siblings where exactly one value was asked for.
    static let siblings = ExitCode(3)
    /// A backup with retention by age is complete, but outdated backups could not be deleted.
    static let cleanupFailed = ExitCode(4)
    /// The command line is invalid. ArgumentParser uses the same code.
    static let usage = ExitCode(64)
    /// No node could be reached.
    static let unreachable = ExitCode(69)
    /// Reading, writing or listening on a socket failed.
    static let inputOutput = ExitCode(74)
    /// A signal ended the command. Shells use the same convention.
    static func interrupted(by signal: Int32) -> ExitCode { ExitCode(128 + signal) }
}
