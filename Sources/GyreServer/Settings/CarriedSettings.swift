import FoundationEssentials
import GyreAdmin
import GyreLevelDB
import Logging

/// Carries the changes of `gyre settings set` across a restart that the node makes by itself, which the operator does
/// not expect. They are in the file `settings` only during that restart.
struct CarriedSettings {
    private let file: NoteFile
    private let log: Logger

    init(in directory: DataDirectory, _ log: Logger) {
        self.file = NoteFile("settings", in: directory)
        self.log = log
    }

    func save(_ change: SettingsChange) {
        guard !change.items.isEmpty else { return }
        do { try self.file.replace(with: Array(try JSONEncoder().encode(change))) } catch { self.report(error) }
    }

    /// Returns the saved changes, if any, and removes them.
    func take() -> SettingsChange? {
        defer { self.file.remove() }
        do { return try self.file.read().map { try JSONDecoder().decode(SettingsChange.self, from: Data($0)) } } catch {
            self.report(error)
            return nil
        }
    }

    func report(_ error: any Error) {
        self.log.error(
            "cannot keep the changed settings across the restart; set them again", metadata: ["reason": "\(error)"])
    }
}
