import Logging

extension Logger.Level {
    /// The levels, as help and error messages list them.
    static let choices = "trace, debug, info, notice, warning, error or critical"

    /// A level by its name in any case, or by the one that syslog, Log4j or Redis has for it.
    init?(typed text: String) {
        let others = ["verbose": "debug", "warn": "warning", "err": "error", "crit": "critical", "fatal": "critical"]
        self.init(rawValue: others[text.lowercased()] ?? text.lowercased())
    }
}
