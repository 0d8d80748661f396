import GyreMessages

/// Asks for a node's part of a bug report. The answer never contains secrets, keys or values.
package struct ReportQuestion: Question {
    /// One line of the log.
    package struct Line: Codable, Sendable {
        /// The timestamp in UTC.
        package var time: String
        /// The log level, such as `warning`.
        package var level: String
        package var message: String
        /// The metadata of the line. A value is nil if it was redacted.
        package var fields: [String: String?]

        package init(time: String, level: String, message: String, fields: [String: String?]) {
            self.time = time
            self.level = level
            self.message = message
            self.fields = fields
        }
    }

    package struct Answer: Codable, Sendable {
        /// Named facts about the program and the machine.
        package var facts: [String: String]
        /// Named figures about the resources and usage of the process.
        package var figures: [String: Int]
        /// The settings in force.
        package var settings: [Setting]
        /// The last lines of the log, the oldest first.
        package var log: [Line]

        package init(facts: [String: String], figures: [String: Int], settings: [Setting], log: [Line]) {
            self.facts = facts
            self.figures = figures
            self.settings = settings
            self.log = log
        }
    }

    package static let topic: UInt8 = 9
    package var use: RequestUse { RequestUse("report") }

    package init() {}
}
