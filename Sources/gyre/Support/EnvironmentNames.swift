import FoundationEssentials
import Glibc

/// Reads and checks the environment variables that begin with `GYRE_`.
enum EnvironmentNames {
    /// Variables that the project's scripts and tests read (`cluster/lib.sh`, `Tests`). They cause no warning, because
    /// they are often exported together with the settings.
    private static let ofScripts: Set<String> = [
        "BINARY", "CLUSTER_HOME", "CLUSTER_PORT", "CLUSTER_REGION", "FUZZ", "FUZZ_SECONDS", "IDENTITY_ROUNDS",
        "PREVIOUS_BINARY", "SESSIONS_DELAY", "SESSIONS_SECONDS", "SIMULATE_SEEDS", "SOAK_SECONDS", "STEP_SECONDS",
        "SWIM_SECONDS", "TEST_SEED", "TORTURE_SECONDS", "UNSUPPORTED_BINARY",
    ]

    /// Variables that only client commands read.
    private static let ofClients = ["NODES", "USER", "SECRET", "SECRET_FILE", "CLIENT_CONFIG"]

    /// The value of `GYRE_<name>`, or nil if it is unset or empty.
    static func value(_ name: String) -> String? { self.value(ofWhole: "GYRE_" + name) }

    /// The value of the variable with exactly this name, or nil if it is unset or empty.
    static func value(ofWhole name: String) -> String? {
        guard let value = getenv(name), value.pointee != 0 else { return nil }
        return String(cString: value)
    }

    /// The folder for large temporary files. /tmp is often backed by memory.
    static var temporaryFolder: String { self.value(ofWhole: "TMPDIR") ?? "/var/tmp" }

    /// The path in `GYRE_<name>`, with `~` expanded.
    static func path(_ name: String) -> String? { self.value(name).map(HomePath.expanded) }

    /// The name of a setting's variable, without the `GYRE_` prefix.
    static func spelt(_ setting: String) -> String { setting.uppercased().replacing("-", with: "_") }

    /// Warns on standard error about unknown `GYRE_` variables, which are usually typos. Only the first call has an
    /// effect.
    static func warn() { self.warnOnce }

    private static let warnOnce: Void = {
        for (name, meant) in Self.unknown {
            let question = meant.map { "; did you mean GYRE_\($0)?" } ?? ""
            StandardStreams.writeError("gyre: GYRE_\(name) is not a setting and is ignored\(question)")
        }
    }()

    /// Throws if an unknown variable resembles a node setting, because the node would silently run without it.
    static func refuseMisspelledSettings() throws(CommandFailure) {
        for case (let name, let meant?) in self.unknown where !self.ofClients.contains(meant) {
            throw CommandFailure(.usage, "GYRE_\(name) is not a setting; rename it to GYRE_\(meant), or unset it")
        }
    }

    /// The unknown variables, each with the known one that it resembles. The names are without the prefix.
    private static var unknown: [(name: String, meant: String?)] {
        let settings = (ServeSettings.names.map(Self.spelt) + ["CONFIG"]).sorted()
        let names = settings + ServeSettings.aliases.keys.map(Self.spelt).sorted() + Self.ofClients
        return ProcessInfo.processInfo.environment.sorted { $0.key < $1.key }.compactMap { variable, value in
            let name = String(variable.dropFirst(5))
            guard variable.hasPrefix("GYRE_"), !names.contains(name), !Self.ofScripts.contains(name),
                !Self.isOfKubernetes(name, value)
            else { return nil }
            let extended = settings.last { name.hasPrefix($0 + "_") }
            return (name, Spelling.nearest(name, among: extended == nil ? names : settings) ?? extended)
        }
    }

    /// Whether Kubernetes set this variable. For each service named gyre or gyre-something, it sets variables such as
    /// GYRE_SERVICE_HOST, GYRE_PORT=tcp://… and GYRE_PORT_7400_TCP_ADDR.
    private static func isOfKubernetes(_ name: String, _ value: String) -> Bool {
        name.contains("PORT") && value.contains("://")
            || ["SERVICE_HOST", "SERVICE_PORT", "_TCP_", "_UDP_", "_SCTP_"].contains(where: name.contains)
    }
}
