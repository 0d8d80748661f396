import GyreBase

/// Decides which changes of the data directory's format are logged.
///
/// A directory may pass through several formats within moments. The operator needs one line for the whole upgrade, and
/// no line for a new directory, which no older version has ever used.
struct FormatUpgrades {
    private var isNewDirectory: Bool
    /// The format at which the latest upgrade ends.
    private var target = FormatVersion.first

    init(isNewDirectory: Bool) { self.isNewDirectory = isNewDirectory }

    /// Records that the directory now has `format`. Returns the format at which the upgrade will end, or nil if nothing
    /// should be logged.
    mutating func announce(_ format: FormatVersion, supportedByAll supported: FormatVersion) -> FormatVersion? {
        guard format > self.target else { return nil }
        self.target = max(format, FormatVersion.automatic.last { $0 <= supported } ?? format)
        defer { self.isNewDirectory = false }
        return self.isNewDirectory ? nil : self.target
    }
}
