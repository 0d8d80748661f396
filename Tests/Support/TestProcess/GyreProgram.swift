import Foundation

/// The `gyre` executable under test.
package enum GyreProgram {
    /// The `gyre` of the same build as the running test program.
    package static let builtPath = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath()
        .deletingLastPathComponent().appendingPathComponent("gyre").path

    /// The `gyre-simulate` of the same build as the running test program.
    package static let simulatorPath = builtPath + "-simulate"

    /// `GYRE_BINARY` if it is set, and otherwise `builtPath`.
    package static let path = ProcessInfo.processInfo.environment["GYRE_BINARY"] ?? builtPath

    /// This process's environment without the settings and configuration files of the user who runs the tests.
    package static let environment: [String: String] = {
        var environment = ProcessInfo.processInfo.environment.filter { !$0.key.hasPrefix("GYRE_") }
        environment["GYRE_CONFIG"] = "/dev/null"
        environment["GYRE_CLIENT_CONFIG"] = "/dev/null"
        // The backtracer of a process that a test kills may hang.
        environment["SWIFT_BACKTRACE"] = "enable=no"
        return environment
    }()
}
