import Logging

extension Logger.Level {
    /// The levels, as help and error messages list them.
    static let choices = "trace, debug, info, notice, warning, error or critical"

    /// Parses a case-insensitive level name, or its equivalent in syslog, Log4j or Redis.
    init?(typed text: String) {
        let others = ["verbose": "debug", "warn": "warning", "err": "error", "crit": "critical", "fatal": "critical"]
        self.init(rawValue: others[text.lowercased()] ?? text.lowercased())
    }
}
