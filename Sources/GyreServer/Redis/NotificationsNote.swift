import Dispatch
import GyreLevelDB
import GyreRedis
import Logging
import Synchronization

/// Keeps the value of `notify-keyspace-events` in the data directory, so that it survives a stop of all nodes.
final class NotificationsNote: Sendable {
    private static let queue = DispatchQueue(label: "gyre.notifications")

    private let file: NoteFile
    private let log: Logger
    /// The latest value that has not been written yet. Earlier ones are dropped, so that writes cannot pile up.
    private let pending = Mutex<String?>(nil)

    private init(_ file: NoteFile, _ log: Logger) {
        self.file = file
        self.log = log
    }

    /// Gives `service` the saved value, and saves each later one.
    static func attach(to service: RedisService, in directory: DataDirectory, _ log: Logger) {
        let note = NotificationsNote(NoteFile("notifications", in: directory), log)
        if !note.restore(service) {
            log.warning(
                "cannot read the saved value of notify-keyspace-events; set it again if no other node has it",
                metadata: ["file": "\(note.file.path)"])
        }
        service.saveNotificationSetting(with: note.save)
    }

    /// Waits until earlier writes have ended.
    static func finishWriting() async {
        await withCheckedContinuation { continuation in Self.queue.async { continuation.resume() } }
    }

    private func restore(_ service: RedisService) -> Bool {
        do {
            guard let bytes = try self.file.read() else { return true }
            return service.restoreNotificationSetting(String(decoding: bytes, as: UTF8.self))
        } catch {
            return false
        }
    }

    private func save(_ text: String) {
        let isScheduled = self.pending.withLock { pending in
            defer { pending = text }
            return pending != nil
        }
        if !isScheduled { Self.queue.async { self.writePending() } }
    }

    private func writePending() {
        guard let text = self.pending.withLock({ $0.take() }) else { return }
        do {
            try self.file.replace(with: Array(text.utf8))
        } catch {
            self.log.warning("cannot save notify-keyspace-events", metadata: ["file": "\(self.file.path)"])
        }
    }
}
