import ArgumentParser
import FoundationEssentials
import GyreAdmin
import GyreMembership

/// Reads the settings of `gyre serve`. A flag overrides the environment (`GYRE_…`), which overrides the configuration
/// file. Not thread-safe.
final class ServeSettings {
    /// Every name that a configuration file may contain.
    static let names = Set(
        [
            "name", "data", "listen", "advertise", "seed", "cluster", "zone", "weight", "partitions", "replicas",
            "reads",
            "writes", "durability", "http", "resp", "log-level", "anti-entropy", "scrub", "hints", "sloppy", "slow",
            "trace-file", "trace-file-max", "away-max", "replace-after", "http-allowed-host", "expiry-delay", "auth",
            "memory", "cache", "io-threads", "scripts", "hold", "pace", "resp-advertise", "region",
            "advertise-region", "region-links", "change-log", "strict-redis", "resp-cluster", "hold-format",
            "auto-repair",
        ] + TLSServeFlags.names + AuditFlags.names)
    /// Maps aliases to setting names. Client commands and bucket properties use these short names for R and W.
    static let aliases = ["r": "reads", "w": "writes"]
    /// The settings that may have several values.
    private static let lists: Set<String> = ["seed", "http-allowed-host", "audit-bucket"]

    /// The origin of each setting that has been read.
    private(set) var origins: [String: SettingOrigin] = [:]
    private let environment = ProcessInfo.processInfo.environment
    private var fileValues: [String: YAMLSettings.Value] = [:]
    private var ignoredVariables: Set<String> = []
    /// For each setting that the environment sets under an alias, that alias.
    private var aliasesInEnvironment: [String: String] = [:]

    /// Reads the environment and the optional file. An unknown name is an error in the file. In the environment, it is
    /// an error only if it resembles a setting.
    init(file: String?) throws {
        try EnvironmentNames.refuseMisspelledSettings()
        EnvironmentNames.warn()
        try self.readAliasVariables()
        guard let file else { return }
        var values = try YAMLSettings.read(file, names: Self.names.union(Self.aliases.keys), lists: Self.lists)
        for (alias, name) in Self.aliases.sorted(by: { $0.key < $1.key }) {
            guard let content = values.removeValue(forKey: alias) else { continue }
            if let other = values.updateValue(content, forKey: name), other.texts != content.texts {
                throw CommandFailure(
                    .usage,
                    "\(file): '\(alias)' and '\(name)' are the same setting but have different values; remove one")
            }
        }
        self.fileValues = values
    }

    /// Makes GYRE_R and GYRE_W count as GYRE_READS and GYRE_WRITES.
    private func readAliasVariables() throws(CommandFailure) {
        for (alias, name) in Self.aliases.sorted(by: { $0.key < $1.key }) {
            let short = EnvironmentNames.spelt(alias)
            let long = EnvironmentNames.spelt(name)
            guard let value = EnvironmentNames.value(short) else { continue }
            if let other = EnvironmentNames.value(long), other != value {
                throw CommandFailure(
                    .usage, "GYRE_\(short) and GYRE_\(long) are the same setting but have different values; unset one")
            }
            self.aliasesInEnvironment[name] = alias
        }
    }

    /// The environment variable that a setting is read from.
    private func variable(of name: String) -> String {
        "GYRE_" + EnvironmentNames.spelt(self.aliasesInEnvironment[name] ?? name)
    }

    /// Makes later lookups of a setting ignore its environment variable.
    func ignoreVariable(of name: String) {
        self.ignoredVariables.insert(name)
        self.origins[name] = nil
    }

    /// Reads a setting as a string.
    func text(_ flag: String?, _ name: String) -> String? {
        self.lookUp(flag.map { .scalar($0) }, name)?.texts.first
    }

    /// Reads a list from repeated flags, a YAML list or a comma-separated string.
    func texts(_ flags: [String], _ name: String) -> [String] {
        switch self.lookUp(flags.isEmpty ? nil : .list(flags), name) {
        case .scalar(let text): text.split(separator: ",").map { $0.trimmingSpaces }.filter { !$0.isEmpty }
        case .list(let texts): texts
        case nil: []
        }
    }

    /// Returns the value with the highest precedence, and records its origin. An empty variable counts as a value.
    private func lookUp(_ flag: YAMLSettings.Value?, _ name: String) -> YAMLSettings.Value? {
        if let flag {
            self.origins[name] = .flag
            return flag
        }
        if !self.ignoredVariables.contains(name), let text = self.environment[self.variable(of: name)] {
            self.origins[name] = .environment
            return .scalar(text)
        }
        self.origins[name] = self.fileValues[name] == nil ? nil : .file
        return self.fileValues[name]
    }

    /// Parses a setting with `read`. If `read` returns nil, throws an error saying that the setting must be `wanted`.
    func value<Value>(
        _ flag: String?, _ name: String, mustBe wanted: String, _ read: (String) -> Value?
    ) throws(CommandFailure) -> Value? {
        guard let text = self.text(flag, name) else { return nil }
        guard let value = read(text) else { throw self.refusal(name, wanted, text) }
        return value
    }

    /// The name of a setting as shown in an error message: `--name` if its value came from a flag, otherwise `name`.
    func label(_ name: String) -> String { self.origins[name] == .flag ? "--\(name)" : name }

    private func refusal(_ name: String, _ wanted: String, _ text: String) -> CommandFailure {
        // Name the variable, because it is visible neither on the command line nor in the file.
        let place = self.origins[name] == .environment ? " (from \(self.variable(of: name)))" : ""
        return CommandFailure(.usage, "\(self.label(name)) must be \(wanted), not '\(text)'\(place)")
    }

    func integer(_ flag: Int?, _ name: String) throws -> Int? {
        try self.value(flag.map(String.init), name, mustBe: "a whole number") { Int($0) }
    }

    /// Reads a setting that is on or off.
    func isOn(_ flag: String?, _ name: String) throws -> Bool? {
        try self.value(flag, name, mustBe: "on or off", SwitchText.value)
    }

    /// Reads a setting whose value is one of a few case-insensitive words. A synonym of "on", such as `true`, is
    /// replaced by the `on` parameter. A synonym of "off" is replaced by "off".
    func mode<Mode>(
        _ flag: String?, _ name: String, mustBe wanted: String, on: String, _ read: (String) -> Mode?
    ) throws -> Mode? {
        try self.value(flag, name, mustBe: wanted) { text in
            read(SwitchText.value(text).map { $0 ? on : "off" } ?? text.lowercased())
        }
    }

    /// Reads a size in bytes.
    func bytes(_ flag: String?, _ name: String) throws -> Int? {
        try self.value(flag, name, mustBe: "a whole number of bytes, or a size such as 512MiB", SizeText.bytes)
    }

    /// Reads a duration. Returns nil if the setting is absent, and `.some(nil)` if it is `off` and `mayBeOff` is true.
    func duration(_ flag: String?, _ name: String, mayBeOff: Bool) throws -> Duration?? {
        let wanted = "a duration such as 10m" + (mayBeOff ? ", or off" : "")
        return try self.value(flag, name, mustBe: wanted) { text -> Duration?? in
            if mayBeOff, SwitchText.isNone(text) { return .some(nil) }
            return TimeText(argument: text).map { .some($0.duration) }
        }
    }

    /// Reads the path of an output file. Returns nil if the setting is absent or off.
    func path(_ flag: String?, _ name: String) throws -> String? {
        guard let text = self.text(flag, name), !SwitchText.isNone(text) else { return nil }
        guard SwitchText.value(text) == nil else { throw self.refusal(name, "a file path or off", text) }
        return HomePath.expanded(text)
    }

    /// Reads an address, using `host` and `port` as defaults for its missing parts. Returns nil if the setting is
    /// absent, or if it is `off` and `mayBeOff` is true.
    func address(
        _ flag: String?, _ name: String, host: String? = nil, port: UInt16? = nil, mayBeOff: Bool = true
    ) throws -> PeerAddress? {
        guard let text = self.text(flag, name) else { return nil }
        if mayBeOff, text.isEmpty || SwitchText.isNone(text) { return nil }
        guard let address = PeerAddress(typed: text, host: host, port: port) else {
            throw self.refusal(name, host == nil ? "HOST:PORT" : "HOST:PORT or a port", text)
        }
        return address
    }

    /// Reads a list of node addresses.
    func addresses(_ flags: [String], _ name: String) throws -> [PeerAddress] {
        try self.texts(flags, name).words.map { text in
            guard let address = PeerAddress(typed: text, port: PeerAddress.standard.port) else {
                throw self.refusal(name, "HOST:PORT", text)
            }
            return address
        }
    }
}

extension Substring {
    var trimmingSpaces: String {
        var rest = self.drop(while: \.isWhitespace)
        while rest.last?.isWhitespace ?? false { rest.removeLast() }
        return String(rest)
    }
}
