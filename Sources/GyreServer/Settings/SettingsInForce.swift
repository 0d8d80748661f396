package import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
import GyreTLS
import Logging

/// A node's startup settings, and the changes that an operator has made since.
package struct SettingsInForce: Sendable {
    private let start: ServerOptions
    private let startLevel: Logger.Level
    private var changes: [SettingsChange.Name: SettingsChange.Value] = [:]

    /// `options` are the startup options, with all automatic values filled in.
    init(_ options: ServerOptions, level: Logger.Level) {
        self.start = options
        self.startLevel = level
    }

    /// Throws if a value is invalid for its setting, or if a setting appears twice.
    package static func check(_ change: SettingsChange) throws(ServerError) {
        var named: Set<SettingsChange.Name> = []
        for item in change.items {
            guard named.insert(item.name).inserted else {
                throw .invalidOption("\(item.name.rawValue) is specified more than once")
            }
            try Self.check(item)
        }
    }

    private static func check(_ item: SettingsChange.Item) throws(ServerError) {
        switch (item.name, item.value) {
        case (_, .atStart), (.slow, .off), (.antiEntropy, .off), (.holdFormat, .on), (.holdFormat, .off): return
        case (.logLevel, .level(let word)) where Logger.Level(rawValue: word) != nil: return
        case (.pace, .percent(let percent)): try ServerOptions.check(pace: percent)
        case (.slow, .nanoseconds(let count)), (.antiEntropy, .nanoseconds(let count)),
            (.scrub, .nanoseconds(let count)):
            guard count > 0, count <= Self.timeMax.nanoseconds else {
                throw .invalidOption("\(item.name.rawValue) must be greater than zero and at most 100 years")
            }
        default: throw .invalidOption("\(item.name.rawValue) cannot be set to \(item.value)")
        }
    }

    private static let timeMax = TimeSpan.seconds(100 * 366 * 86_400)

    /// Applies the whole change, or nothing if it is invalid.
    mutating func apply(_ change: SettingsChange) throws(ServerError) {
        try Self.check(change)
        for item in change.items { self.changes[item.name] = item.value == .atStart ? nil : item.value }
    }

    /// All changes since the start, as one.
    var allChanges: SettingsChange {
        SettingsChange(
            SettingsChange.Name.allCases.compactMap { name in self.changes[name].map { SettingsChange.Item(name, $0) } }
        )
    }

    /// The minimum level that is logged.
    var level: Logger.Level {
        guard case .level(let word) = self.changes[.logLevel] else { return self.startLevel }
        return Logger.Level(rawValue: word) ?? self.startLevel
    }

    /// The changeable settings that the node itself uses.
    var tuning: Tuning {
        func span(_ name: SettingsChange.Name) -> TimeSpan? {
            guard case .nanoseconds(let count) = self.changes[name] ?? self.atStart(name) else { return nil }
            return TimeSpan(nanoseconds: count)
        }
        let pace = if case .percent(let percent) = self.changes[.pace] { percent } else { self.start.pace }
        return Tuning(
            slowThreshold: span(.slow), pace: pace, antiEntropyInterval: span(.antiEntropy),
            scrubPeriod: span(.scrub) ?? self.start.scrubPeriod,
            holdsFormat: self.changes[.holdFormat] ?? self.atStart(.holdFormat) == .on)
    }

    /// All settings, sorted by name. `agreed` contains cluster-wide values, which override the local ones.
    func list(agreed: [String: String]) -> [Setting] {
        func origin(_ name: String) -> SettingOrigin { self.start.origins[name] ?? .default }
        let changeable = SettingsChange.Name.allCases.map { name in
            Setting(
                name: name.rawValue, value: "\(self.changes[name] ?? self.atStart(name))",
                origin: self.changes[name] == nil ? origin(name.rawValue) : .changed, atStart: "\(self.atStart(name))",
                isChangeable: true)
        }
        let fixed = self.fixed.map { name, text in
            let given = text?.isEmpty ?? true ? nil : text
            let value = agreed[name] ?? given
            return Setting(
                name: name, value: value, origin: value == given ? origin(name) : .cluster, atStart: given,
                isChangeable: false)
        }
        return (changeable + fixed).sorted { $0.name < $1.name }
    }

    private func atStart(_ name: SettingsChange.Name) -> SettingsChange.Value {
        switch name {
        case .antiEntropy: Self.time(self.start.antiEntropyInterval)
        case .holdFormat: self.start.holdsFormat ? .on : .off
        case .logLevel: .level(self.startLevel.rawValue)
        case .pace: .percent(self.start.pace)
        case .scrub: Self.time(self.start.scrubPeriod)
        case .slow: Self.time(self.start.slowThreshold)
        }
    }

    /// The settings that cannot change while the process runs. For files, only the paths are included.
    private var fixed: [(String, String?)] {
        let (options, audit) = (self.start, self.start.audit)
        func onOff(_ isOn: Bool) -> String { isOn ? "on" : "off" }
        func beside(_ name: String) -> String? { options.otherSettings[name] }
        var all: [(String, String?)] = [
            ("name", options.name), ("data", options.dataDirectory), ("cluster", options.cluster),
            ("zone", options.zone), ("listen", options.listen.description), ("resp", options.resp?.description),
            ("advertise", (options.advertise ?? options.listen).description),
            ("resp-advertise", options.advertisedResp?.description), ("resp-cluster", options.respCluster.rawValue),
            ("region", options.region), ("advertise-region", options.regionAdvertise?.description),
            ("region-links", onOff(options.hasRegionLinks)),
            ("seed", Set(options.seeds).sorted().map(\.description).joined(separator: ",")),
        ]
        all += [
            ("weight", "\(options.weight)"), ("partitions", "\(options.partitionCount)"),
            ("replicas", "\(options.replicas)"), ("reads", "\(options.reads)"), ("writes", "\(options.writes)"),
            ("durability", options.durability.rawValue), ("sloppy", onOff(options.isSloppy)),
            ("scripts", onOff(options.runsScripts)), ("hold", onOff(options.isHeld)),
            ("auto-repair", onOff(options.repairsItself)),
            ("strict-redis", onOff(options.isRedisStrict ?? true)),
        ]
        all += [
            ("hints", Self.size(Int(clamping: options.hintBytesMax))), ("memory", options.memoryMax.map(Self.size)),
            ("cache", Self.size(options.cacheBytes)), ("change-log", Self.size(options.changeLogBytes)),
            ("io-threads", options.socketThreads.map { "\($0)" }), ("away-max", "\(Self.time(options.awayMax))"),
            ("expiry-delay", "\(Self.time(options.expiryDelay))"),
            ("replace-after", "\(Self.time(options.replaceAfter))"),
        ]
        all += [
            ("auth", options.leastAccess.text), ("tls", (options.tls?.mode ?? .off).rawValue),
            ("tls-cert", options.tls?.files.certificate), ("tls-key", options.tls?.files.key),
            ("tls-ca", options.tls?.files.authorities), ("audit", audit?.log.path),
            ("audit-bucket", audit?.buckets.map(\.text).joined(separator: ",")),
            ("audit-keys", onOff(audit?.log.hasKeys ?? false)),
            ("audit-bytes", audit.map { Self.size($0.log.bytesMax) }),
        ]
        all += ["config", "http", "http-allowed-host", "trace-file"].map { ($0, beside($0)) }
        return all + [("trace-file-max", beside("trace-file-max").flatMap { Int($0) }.map(Self.size))]
    }

    private static func time(_ span: TimeSpan?) -> SettingsChange.Value {
        span.map { .nanoseconds($0.nanoseconds) } ?? .off
    }

    /// Formats a size in the largest unit that represents it exactly.
    private static func size(_ bytes: Int) -> String {
        let power = bytes == 0 ? 0 : min(4, bytes.trailingZeroBitCount / 10)
        return "\(bytes >> (10 * power))" + ["", "KiB", "MiB", "GiB", "TiB"][power]
    }
}
