import ArgumentParser
import Configuration
import GyreMembership
import GyreServer

/// The settings of `gyre serve`, found in three places: a flag wins over the environment (`GYRE_…`), which wins over
/// the configuration file.
struct ServeSettings {
    /// Every name that a configuration file may contain.
    static let names = Set(
        [
            "name", "data", "listen", "advertise", "seed", "cluster", "zone", "weight", "partitions", "replicas",
            "reads",
            "writes", "durability", "http", "resp", "log-level", "anti-entropy", "scrub", "hints", "sloppy", "slow",
            "trace-file", "trace-file-max", "away-max", "replace-after", "http-allowed-host", "expiry-delay", "auth",
            "memory", "io-threads", "scripts",
        ] + TLSServeFlags.names + AuditFlags.names)
    /// Those that may have several values.
    private static let lists: Set<String> = ["seed", "http-allowed-host", "audit-bucket"]

    private let reader: ConfigReader

    /// Reads the environment, and the file if there is one; refuses names that mean nothing.
    init(file: String?) throws {
        EnvironmentNames.warn()
        var providers: [any ConfigProvider] = [EnvironmentVariablesProvider().prefixKeys(with: "gyre")]
        if let file {
            let bytes: [UInt8]
            do { bytes = try StandardStreams.read(file, bytesMax: 1 << 20) } catch {
                throw CommandFailure(.inputOutput, "\(error)")
            }
            let named: [String: ConfigValue?]
            do { named = try YAMLSettings.parsed(bytes) } catch {
                throw CommandFailure(.usage, "\(file) is not valid YAML: \(error)")
            }
            try Self.check(named.keys, file)
            // A name without a value leaves its setting open.
            let settings = named.compactMapValues { $0 }
            // A list in the place of one value would be passed over.
            for (name, value) in settings where !Self.lists.contains(name) {
                guard case .stringArray = value.content else { continue }
                throw CommandFailure(.usage, "\(file): '\(name)' takes one value, not a list")
            }
            let values = settings.map { (AbsoluteConfigKey([$0.key]), $0.value) }
            providers.append(InMemoryProvider(values: Dictionary(uniqueKeysWithValues: values)))
        }
        self.reader = ConfigReader(providers: providers)
    }

    /// A setting's text.
    func text(_ flag: String?, _ name: String) throws -> String? {
        if let flag { return flag }
        guard let value = self.reader.string(forKey: ConfigKey([name])) else { return nil }
        return value
    }

    /// A setting's whole number.
    func integer(_ flag: Int?, _ name: String) throws -> Int? {
        if let flag { return flag }
        guard let text = try self.text(nil, name) else { return nil }
        guard let value = Int(text) else {
            throw CommandFailure(.usage, "\(name) must be a whole number, not '\(text)'")
        }
        return value
    }

    /// A setting's number of bytes. `512MiB`, `512Mi`, `512mb` and `512M` are the same.
    func bytes(_ flag: String?, _ name: String) throws -> Int? {
        guard let text = try self.text(flag, name) else { return nil }
        let digits = text.prefix { !$0.isLetter && $0 != " " }
        let unit = text.dropFirst(digits.count).drop { $0 == " " }.lowercased()
        let units = [["", "b"]] + ["k", "m", "g", "t"].map { [$0, $0 + "b", $0 + "i", $0 + "ib"] }
        guard let count = Int(digits), let power = units.firstIndex(where: { $0.contains(unit) }),
            case (let bytes, false) = count.multipliedReportingOverflow(by: 1 << (10 * power))
        else {
            throw CommandFailure(
                .usage, "\(name) must be a whole number of bytes, or a size such as 512MiB, not '\(text)'")
        }
        return bytes
    }

    /// A setting's length of time; nil inside for `off`, where that is allowed.
    func duration(_ flag: String?, _ name: String, mayBeOff: Bool) throws -> Duration?? {
        guard let text = try self.text(flag, name) else { return nil }
        if mayBeOff, text == "off" { return .some(nil) }
        guard let time = TimeText(argument: text) else {
            let off = mayBeOff ? ", or off" : ""
            throw CommandFailure(.usage, "\(name) must be a time such as 10m\(off), not '\(text)'")
        }
        return time.duration
    }

    /// A setting's address.
    func address(_ flag: String?, _ name: String) throws -> PeerAddress? {
        guard let text = try self.text(flag, name) else { return nil }
        return try Self.parsedAddress(text, name)
    }

    /// A setting's addresses.
    func addresses(_ flags: [String], _ name: String) throws -> [PeerAddress] {
        try self.texts(flags, name).map { try Self.parsedAddress($0, name) }
    }

    /// A setting's texts: flags repeated, a YAML list, or one text with commas.
    func texts(_ flags: [String], _ name: String) throws -> [String] {
        if !flags.isEmpty { return flags }
        if let texts = self.reader.stringArray(forKey: ConfigKey([name])), !texts.isEmpty { return texts }
        return try self.text(nil, name)?.split(separator: ",").map(String.init) ?? []
    }

    private static func parsedAddress(_ text: String, _ name: String) throws -> PeerAddress {
        guard let address = PeerAddress(parsing: text) else {
            throw CommandFailure(.usage, "\(name) must be HOST:PORT, not '\(text)'")
        }
        return address
    }

    /// A misspelt setting would otherwise be a default in disguise.
    private static func check(_ found: some Sequence<String>, _ file: String) throws {
        guard let name = found.filter({ !self.names.contains($0) }).min() else { return }
        let meant = Spelling.nearest(name, among: self.names).map { "; did you mean '\($0)'?" } ?? ""
        let known = "known are \(self.names.sorted().joined(separator: ", "))"
        throw CommandFailure(.usage, "\(file): there is no setting '\(name)'\(meant.isEmpty ? "; \(known)" : meant)")
    }
}
