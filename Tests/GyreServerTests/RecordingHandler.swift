import Logging
import NIOConcurrencyHelpers

/// Keeps the level, the message and one metadata field of each event.
struct RecordingHandler: LogHandler {
    let field: String
    let lines = NIOLockedValueBox<[String]>([])
    var metadata = Logger.Metadata()
    var logLevel = Logger.Level.info

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.metadata[key] }
        set { self.metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let value = event.metadata?[self.field]?.description ?? ""
        self.lines.withLockedValue { $0.append("\(event.level) \(event.message) \(value)") }
    }
}
