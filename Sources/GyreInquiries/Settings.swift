package import GyreMessages

/// One setting of `gyre serve`, as it is in force on a node.
package struct Setting: Codable, Hashable, Sendable {
    /// The name of its flag, without the dashes.
    package var name: String
    /// As it can be typed; nil for one that is not set.
    package var value: String?
    /// Where that comes from.
    package var origin: SettingOrigin
    /// What it was when the node started.
    package var atStart: String?
    /// Whether `SettingsChange` takes it.
    package var isChangeable: Bool

    /// Joins them.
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
    /// All settings, by name.
    package struct Answer: Codable, Sendable {
        /// See the type.
        package var settings: [Setting]

        /// Wraps them.
        package init(settings: [Setting]) { self.settings = settings }
    }

    package static let topic = Inquiry.Topic.settings

    /// There is nothing to say.
    package init() {}
}

/// Changes settings until the node's next start: all of these, or none. To ask twice does no more than to ask once.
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

    /// What one is to be.
    package enum Value: Codable, Hashable, Sendable, CustomStringConvertible {
        /// What the node was started with.
        case atStart
        case on
        case off
        case level(String)
        case percent(Int)
        case nanoseconds(Int64)

        /// As it can be typed.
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
        /// Which.
        package var name: Name
        /// What it is to be.
        package var value: Value

        /// Joins the two.
        package init(_ name: Name, _ value: Value) {
            self.name = name
            self.value = value
        }
    }

    package static let topic = Inquiry.Topic.changeSettings

    /// Each setting once at most.
    package var items: [Item]

    /// Wraps them.
    package init(_ items: [Item]) { self.items = items }

    /// What logs say of it.
    package var text: String { self.items.map { "\($0.name.rawValue)=\($0.value)" }.joined(separator: "; ") }
}
