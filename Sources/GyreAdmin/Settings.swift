import GyreMessages

/// One setting of `gyre serve`, as it is in force on a node.
package struct Setting: Codable, Hashable, Sendable {
    /// The name of the setting's flag, without the dashes.
    package var name: String
    /// The value in command-line syntax; nil if it is not set.
    package var value: String?
    package var origin: SettingOrigin
    /// The value that the setting had when the node started.
    package var atStart: String?
    /// Whether `SettingsChange` can change the setting.
    package var isChangeable: Bool

    package init(name: String, value: String?, origin: SettingOrigin, atStart: String?, isChangeable: Bool) {
        self.name = name
        self.value = value
        self.origin = origin
        self.atStart = atStart
        self.isChangeable = isChangeable
    }
}

/// Asks for the settings in force.
package struct SettingsQuestion: Question {
    /// All settings, sorted by name.
    package struct Answer: Codable, Sendable {
        package var settings: [Setting]

        package init(settings: [Setting]) { self.settings = settings }
    }

    package static let topic: UInt8 = 7
    package var use: RequestUse { RequestUse("settings") }

    package init() {}
}

/// Atomically changes settings until the node restarts. The request is idempotent.
package struct SettingsChange: Question {
    package typealias Answer = SettingsQuestion.Answer

    /// The settings that can be changed.
    package enum Name: String, Codable, CaseIterable, Sendable {
        case antiEntropy = "anti-entropy"
        case holdFormat = "hold-format"
        case logLevel = "log-level"
        case pace
        case scrub
        case slow
    }

    /// The new value of a setting.
    package enum Value: Codable, Hashable, Sendable, CustomStringConvertible {
        /// The value with which the node was started.
        case atStart
        case on
        case off
        case level(String)
        case percent(Int)
        case nanoseconds(Int64)

        /// The value in command-line syntax.
        package var description: String {
            switch self {
            case .atStart: return "startup value"
            case .on: return "on"
            case .off: return "off"
            case .level(let word): return word
            case .percent(let percent): return "\(percent)%"
            case .nanoseconds(let count):
                let second: Int64 = 1_000_000_000
                let units: [(name: String, length: Int64)] = [
                    ("d", 86_400 * second), ("h", 3_600 * second), ("m", 60 * second), ("s", second),
                    ("ms", 1_000_000), ("us", 1_000),
                ]
                guard let unit = units.first(where: { count % $0.length == 0 }) else {
                    return "\(Double(count) / 1_000)us"
                }
                return "\(count / unit.length)\(unit.name)"
            }
        }
    }

    /// One setting and its new value.
    package struct Item: Codable, Hashable, Sendable {
        package var name: Name
        package var value: Value

        package init(_ name: Name, _ value: Value) {
            self.name = name
            self.value = value
        }
    }

    package static let topic: UInt8 = 8
    package var use: RequestUse { RequestUse("settings set", .change, subject: .answerer, change: self.text) }

    /// The changes. Each setting may appear only once.
    package var items: [Item]

    package init(_ items: [Item]) { self.items = items }

    /// A description of the changes for the log.
    package var text: String { self.items.map { "\($0.name.rawValue)=\($0.value)" }.joined(separator: "; ") }
}
