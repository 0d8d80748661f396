/// The source of a setting's value. It is a string instead of an enum, so that values from later versions can be
/// decoded.
package struct SettingOrigin: RawRepresentable, Codable, Hashable, Sendable {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }

    /// The setting was not specified.
    package static let `default` = Self(rawValue: "default")
    /// A flag of `gyre serve`.
    package static let flag = Self(rawValue: "flag")
    /// An environment variable.
    package static let environment = Self(rawValue: "environment")
    /// The configuration file.
    package static let file = Self(rawValue: "file")
    /// `gyre settings set`, which lasts until the node restarts.
    package static let changed = Self(rawValue: "changed")
    /// The value that the cluster has agreed on, which overrides this node's startup options.
    package static let cluster = Self(rawValue: "cluster")
}
