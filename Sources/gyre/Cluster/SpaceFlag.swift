import ArgumentParser
import GyreClient
import GyreReports

/// The check that a ring change fits on the disks, and the option that overrides it.
struct SpaceFlag: ParsableArguments {
    @Flag(help: "Proceed even if a node lacks disk space. The change then pauses before that disk is full.")
    var ignoreSpace = false

    /// Throws if a node would use its disk reserve, or only warns if the operator has allowed that.
    func check(_ space: SpaceEstimate) throws(CommandFailure) {
        guard let warning = space.warning else { return }
        guard self.ignoreSpace else {
            throw CommandFailure(
                .usage,
                "nothing was changed: \(warning). Enlarge the disks or add a node first. To proceed anyway, add "
                    + "--ignore-space.")
        }
        warn(of: [warning])
    }
}

/// Prints warnings to standard error.
func warn(of warnings: [String?]) {
    for case let warning? in warnings { StandardStreams.writeError("gyre: warning: \(warning)") }
}
