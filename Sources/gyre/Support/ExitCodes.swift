import ArgumentParser

/// What the process says to its caller when it ends (docs/reference/cli.md); a promise to scripts, never renumbered.
extension ExitCode {
    /// The key is not there.
    static let notFound = ExitCode(1)
    /// `gyre status --check` has found something that somebody should look at; a warning to most monitoring systems.
    static let notHealthy = ExitCode(1)
    /// After an import or a restore, the cluster does not have all that the source has.
    static let different = ExitCode(1)
    /// Too few replicas answered, or too late.
    static let quorumMissed = ExitCode(2)
    /// There are siblings where exactly one value was asked for.
    static let siblings = ExitCode(3)
    /// The command makes no sense; what ArgumentParser itself ends with as well.
    static let usage = ExitCode(64)
    /// No node could be reached.
    static let unreachable = ExitCode(69)
    /// Something could not be read, written or listened on.
    static let inputOutput = ExitCode(74)
    /// A signal has ended the command, as shells say it.
    static func interrupted(by signal: Int32) -> ExitCode { ExitCode(128 + signal) }
}
