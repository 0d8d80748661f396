/// Parses on/off values. Boolean spellings are accepted too, because YAML 1.1 libraries read `on` as a Boolean and save
/// it as `true`.
enum SwitchText {
    /// Returns nil if `text` means neither on nor off.
    static func value(_ text: String) -> Bool? {
        switch text.lowercased() {
        case "on", "true", "yes": true
        case "off", "false", "no": false
        default: nil
        }
    }

    /// Whether `text` is `none` or any spelling of `off`.
    static func isNone(_ text: String) -> Bool { self.value(text) == false || text.lowercased() == "none" }
}
